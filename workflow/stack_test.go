package workflow

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestTheStackOfARunIsFoundByItsLabel(t *testing.T) {
	x := &execution{b: &hostedType{}, a: &sharding.Activation{ID: "42"}, name: newKey()}
	inside, end := make(chan struct{}), make(chan struct{})
	defer close(end)
	go x.label(func() { stuckFunction(inside, end) })
	<-inside
	if got := stackOf(x); !strings.Contains(got, "stuckFunction") {
		t.Errorf("got stack %q, want one with stuckFunction", got)
	}
	if got := stackOf(&execution{b: x.b, name: newKey()}); got != "" {
		t.Errorf("got stack %q for another run, want none", got)
	}

	x.b.takingStacks.Lock()
	defer x.b.takingStacks.Unlock()
	if got := stackOf(x); strings.Contains(got, "stuckFunction") {
		t.Errorf("while other stacks are taken: got stack %q, want none", got)
	}
}

//go:noinline
func stuckFunction(inside chan<- struct{}, end <-chan struct{}) {
	close(inside)
	<-end
}
