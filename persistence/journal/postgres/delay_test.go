//go:build postgres

package postgres_test

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"
)

// delayed starts a proxy that adds a millisecond to each round trip, and returns its address.
func delayed(tb testing.TB, listen, target string) string {
	tb.Helper()
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", listen)
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = l.Close() })
	serve := func(client net.Conn) {
		defer client.Close()                   //nolint:errcheck // the peer reports errors
		remote, err := net.Dial("tcp", target) //nolint:noctx // processes still connect during the cleanup
		if err != nil {
			return
		}
		go copyLate(remote, client)
		_, _ = io.Copy(client, remote)
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go serve(client)
		}
	}()
	return l.Addr().String()
}

// copyLate writes data a millisecond after it has arrived. It closes to when from is closed.
func copyLate(to, from net.Conn) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 256)
	defer close(chunks)

	go func() {
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = to.Write(c.data) // reading from the connection fails too
		}
		_ = to.Close()
	}()
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{slices.Clone(buffer[:n]), time.Now().Add(time.Millisecond)}
	}
}
