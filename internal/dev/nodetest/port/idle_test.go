//go:build system && linux

package port

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// An idle node checks for pauses and for memory pressure only four times per second. These tests surprise such a node.

// Pauses around the threshold of the detection cost no entity its state, whether they hit the leader or a follower.
func TestShortPausesKeepStates(t *testing.T) {
	first := spawn(t, options{})
	nodes := []*process{first, spawn(t, options{Seed: first.management}), spawn(t, options{Seed: first.management})}
	var visits int64
	enterRooms := func(p *process, when string) {
		visits++
		for i := range 30 {
			if got := p.call(fmt.Sprint("/enter?", i)); got != visits {
				t.Fatalf("%s: room %d has %d guests, want %d", when, i, got, visits)
			}
		}
	}
	waittest.Until(t, "the shards are balanced", func() bool { return first.readMetric(`holdfast_shards\{.*"room"`) <= 6 })
	enterRooms(first, "at the start")

	for _, ms := range []int{700, 900, 1100, 1500} {
		for i, p := range nodes {
			waittest.Until(t, "the session has been renewed", func() bool { return p.readMetric("holdfast_session_margin_seconds") >= 2 })
			check(t, p.Signal(syscall.SIGSTOP))
			time.Sleep(time.Duration(ms) * time.Millisecond)
			check(t, p.Signal(syscall.SIGCONT))
			enterRooms(p, fmt.Sprintf("after node %d has paused for %d ms", i, ms))
		}
	}
}

// A node with ample memory notices a burst of allocations, and recovers when the program releases them.
func TestAllocationBurstInIdleNode(t *testing.T) {
	p := spawn(t, options{Patient: true, GoLimit: 512 * mib})
	room := 0
	startRoom := func() error {
		room++
		_, err := p.fetch(http.DefaultClient, fmt.Sprint("http://", p.addr, "/enter?", room))
		return err
	}
	check(t, startRoom())
	time.Sleep(2 * time.Second) // the node slows its polling one second after a collection

	p.call("/allocate?480")
	waittest.Until(t, "the node rejects new entities", func() bool {
		err := startRoom()
		return err != nil && strings.Contains(err.Error(), admission.ErrMemory.Error())
	})

	p.releasePolls()
	waittest.Nil(t, "the node starts entities again", startRoom)
}
