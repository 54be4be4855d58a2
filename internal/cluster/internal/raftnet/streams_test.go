package raftnet

import (
	"net"
	"testing"
	"testing/synctest"
)

// A stream can still be in flight when its receiver moves on to the next generation.
func TestStreamReachesOnlyItsGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &streamListener{generation: 2, conns: make(chan net.Conn, 1), closed: make(chan struct{})}
		var streams Switch
		streams.current.Store(server)
		for generation, want := range map[uint64]bool{1: false, 2: true, 3: false} {
			dialed, accepted := net.Pipe()
			go func() {
				if err := (streamLayer{generation: generation}).sendGeneration(dialed); err != nil {
					t.Error(err)
				}
			}()
			err := streams.dispatch(accepted)
			synctest.Wait()
			delivered := len(server.conns) == 1
			if delivered != want || (err == nil) != want {
				t.Errorf("generation %d: got delivered = %v and error %v, want delivered = %v", generation, delivered, err, want)
			}
			if delivered {
				<-server.conns
			}
		}
	})
}
