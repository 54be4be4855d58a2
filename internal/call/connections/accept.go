package connections

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// acceptPoll is the interval at which a paused server checks for room.
	acceptPoll = 2 * time.Millisecond
	// memoryPause limits the delay of one connection for lack of memory, because the unread connections may be idle.
	memoryPause = 20 * time.Millisecond
	// requestBytes is the assumed memory of a connection while its first request is being served.
	requestBytes = 32 << 10
	// fewRequests is the number of new connections that never causes a delay.
	fewRequests = 64
)

// AwaitAccept blocks until the server may accept another connection, or until ctx is done. A burst then waits in the
// kernel's queue, where it uses neither descriptors nor the memory of the process.
func (r *Registry) AwaitAccept(ctx context.Context) {
	for waited := time.Duration(0); waited < memoryPause && r.burstFillsMemory() && wait.Sleep(ctx, acceptPoll); {
		waited += acceptPoll
	}
	for !r.files.tryAccept(r.unread.Load()) && wait.Sleep(ctx, acceptPoll) { //nolint:revive // the condition does the work
	}
}

func (r *Registry) burstFillsMemory() bool {
	burst := r.unread.Load() + r.handshakes.Load()
	if burst <= fewRequests {
		return false
	}
	limit := r.memory.limit()
	if limit == 0 {
		return false
	}
	live, _ := r.memory.live()
	return admission.PressureAt(float64(live+r.usage().reserved+burst*requestBytes)/float64(limit)) == admission.Rejecting
}

// AddUnread changes the number of accepted connections whose first request has not been read.
func (r *Registry) AddUnread(n int64) { r.unread.Add(n) }
