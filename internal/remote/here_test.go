package remote_test

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

type work func()

func (w work) RunHere() { w() }

func TestLaneProgressesDuringSlowWork(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	for name, long := range map[string]work{
		"it blocks":           func() { <-release },
		"it ends its routine": runtime.Goexit,
		"it panics":           func() { panic("test") },
	} {
		t.Run(name, func(t *testing.T) {
			began := make(chan struct{})
			server := start(t, remote.Config{Self: member.Node{ID: "server"}}, func(e *remote.Endpoint) {
				e.Handle("long", func(m remote.Message) {
					began <- struct{}{}
					m.Here.Run(long)
				})
				e.Handle("short", func(m remote.Message) {
					m.Here.Run(work(func() { m.Reply(m.Payload, nil) }))
				})
			})
			client := start(t, remote.Config{Self: member.Node{ID: "client"}}, nil)
			lane := client.Lane(server.Self(), remote.Data)
			ask := func(s remote.Service, n byte, done func([]byte, error)) {
				t.Helper()
				if err := lane.Post(remote.Post{Service: s, Payload: []byte{n}, Deadline: time.Now().Add(patience), Done: done}); err != nil {
					t.Fatal(err)
				}
			}
			for i := range byte(100) {
				if i%10 == 0 {
					ask("long", i, func([]byte, error) {}) // it has no reply, or an error
					receive(t, began, "the long work")
				}
				type reply struct {
					n   []byte
					err error
				}
				replies := make(chan reply, 1)
				ask("short", i, func(n []byte, err error) { replies <- reply{n, err} })
				if r := receive(t, replies, "a reply"); r.err != nil || len(r.n) != 1 || r.n[0] != i {
					t.Fatalf("reply %d: got %d, %v", i, r.n, r.err)
				}
			}
		})
	}
}

// TestPacketProgressesDuringBlockedWork: the asks wait for the connection, so they come in one packet.
func TestPacketProgressesDuringBlockedWork(t *testing.T) {
	const asks = 200
	for name, bounds := range map[string]remote.Bounds{"replies have room": {}, "replies have little room": {QueueLen: 4}} {
		t.Run(name, func(t *testing.T) {
			release, handled := make(chan struct{}), make(chan byte, asks)
			defer close(release)
			replies := make(chan error, 2*asks)
			events := remote.Events{RepliesLost: func(member.Node, remote.Class, int) {
				replies <- errors.New("a reply was dropped, because the queue stayed full")
			}}
			server := start(t, remote.Config{Self: member.Node{ID: "server"}, Bounds: bounds, Events: events}, func(e *remote.Endpoint) {
				e.Handle("work", func(m remote.Message) {
					handled <- m.Payload[0]
					do := work(func() {
						if m.Payload[0]%10 == 9 { // also the last one
							<-release
						}
						m.Reply(m.Payload, nil)
					})
					if m.Here == nil {
						go do()
						return
					}
					m.Here.Run(do)
				})
			})
			client := start(t, remote.Config{Self: member.Node{ID: "client"}}, nil)
			lane := client.Lane(server.Self(), remote.Data)
			for i := range byte(asks) {
				done := func(_ []byte, err error) { replies <- err }
				if err := lane.Post(remote.Post{Service: "work", Payload: []byte{i}, Deadline: time.Now().Add(patience), Done: done}); err != nil {
					t.Fatal(err)
				}
			}

			for i := range byte(asks) {
				if got := receive(t, handled, "an ask"); got != i {
					t.Fatalf("got ask %d, want %d", got, i)
				}
			}

			for range asks - asks/10 {
				if err := receive(t, replies, "a reply"); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestOnlyTheHandlerOfAnAskWorksHere(t *testing.T) {
	got := make(chan bool, 3)
	server := start(t, remote.Config{Self: member.Node{ID: "server"}}, func(e *remote.Endpoint) {
		e.Handle("look", func(m remote.Message) {
			got <- m.Here != nil
			if m.Reply != nil {
				m.Reply(nil, nil)
			}
		})
	})
	client := start(t, remote.Config{Self: member.Node{ID: "client"}}, nil)
	lane := client.Lane(server.Self(), remote.Data)
	answered := make(chan error, 1)
	for _, p := range []remote.Post{
		{Service: "look", Deadline: time.Now().Add(patience), Done: func(_ []byte, err error) { answered <- err }}, {Service: "look"},
	} {
		if err := lane.Post(p); err != nil {
			t.Fatal(err)
		}
		if here, want := receive(t, got, "a message"), p.Done != nil; here != want {
			t.Errorf("ask %v: got Here %v, want %v", want, here, want)
		}
	}

	if err := receive(t, answered, "the reply"); err != nil {
		t.Error(err)
	}
}
