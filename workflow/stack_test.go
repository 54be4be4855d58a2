package workflow

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestRunStackIsFoundByLabel(t *testing.T) {
	x := &execution{hosted: &hostedType{}, activation: &sharding.Activation{ID: "42"}, name: newKey()}
	inside, end := make(chan struct{}), make(chan struct{})
	defer close(end)
	go x.runWithLabels(func() { stuckFunction(inside, end) })
	<-inside
	if got := stackOf(x); !strings.Contains(got, "stuckFunction") {
		t.Errorf("got stack %q, want one with stuckFunction", got)
	}
	if got := stackOf(&execution{hosted: x.hosted, name: newKey()}); got != "" {
		t.Errorf("got stack %q for another run, want none", got)
	}

	x.hosted.takingStacks.Lock()
	defer x.hosted.takingStacks.Unlock()
	if got := stackOf(x); strings.Contains(got, "stuckFunction") {
		t.Errorf("while other stacks are taken: got stack %q, want none", got)
	}
}

//go:noinline
func stuckFunction(inside chan<- struct{}, end <-chan struct{}) {
	close(inside)
	<-end
}
