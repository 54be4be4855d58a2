package remote_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

func TestAskAddrReusesConnection(t *testing.T) {
	up, down := make(chan struct{}, 16), make(chan struct{}, 16)
	a := start(t, remote.Config{Self: member.Node{ID: "a"}, Events: remote.Events{
		LaneUp:   func(member.Node, remote.Class) { up <- struct{}{} },
		LaneDown: func(member.Node, remote.Class, error) { down <- struct{}{} },
	}}, nil)
	b := start(t, remote.Config{Self: member.Node{ID: "b"}}, echo)
	addr := b.Self().Addr
	ask := func(times int) {
		t.Helper()
		for range times {
			if got, err := a.AskAddr(within(t), addr, "echo", []byte("x")); err != nil || string(got) != "x" {
				t.Fatalf("AskAddr: got %q, %v, want an echo", got, err)
			}
		}
	}
	ask(5)
	if n := len(up); n != 1 {
		t.Errorf("5 asks: got %d connections, want 1", n)
	}

	a.Idle(addr)
	receive(t, down, "the end of the idle connection")
	ask(2)
	if n := len(up); n != 2 {
		t.Errorf("after a pause: got %d connections, want one more", n-1)
	}

	b.Kill()
	receive(t, down, "the end of the connection with a dead node")
	start(t, remote.Config{Self: member.Node{ID: "c", Addr: addr}}, echo)
	ask(1)
}
