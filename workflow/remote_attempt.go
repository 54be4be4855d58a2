package workflow

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// remoteAttempt is an attempt that runs on an earlier owner of the workflow; see handover.go. It is guarded by
// attemptState.mu.
type remoteAttempt struct {
	token string
	// seen is when the latest heartbeat arrived, or when the owner learned of the attempt.
	seen time.Time
	// stop is set if the attempt must be canceled, and gone if the owner has abandoned it.
	stop, gone bool
	checkpoint *history.Value
	ending     *ending
	// wakeup is notified after each heartbeat.
	wakeup wait.Signal
}

// remoteAttempt returns the remote attempt with a token, and creates it if necessary. p.mu must be held.
func (p *attemptState) remoteAttempt(place, token string) *remoteAttempt {
	g := p.remote[place]
	if g == nil || g.token != token {
		g = &remoteAttempt{token: token, seen: time.Now(), wakeup: wait.NewSignal()}
		if p.remote == nil {
			p.remote = map[string]*remoteAttempt{}
		}
		p.remote[place] = g
	}
	return g
}

// dropRemote forgets a remote attempt whose token is no longer in the history.
func (p *attemptState) dropRemote(place, token string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if g := p.remote[place]; g != nil && g.token == token {
		delete(p.remote, place)
	}
}

// renewRemote restarts the leases of the remote attempts, whose heartbeats could not arrive while the run was detached.
func (p *attemptState) renewRemote() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range p.remote {
		g.seen = time.Now()
	}
}

// handleHeartbeat handles a holder's message. It has no effect unless the history has the holder's token, so a
// late heartbeat cannot change a workflow that has moved on, finished or been erased.
func (r *runner) handleHeartbeat(ctx context.Context, c *sharding.Call) (any, error) {
	q, _ := c.Request.(heartbeat)
	if err := r.syncExecution(ctx); err != nil {
		return nil, err
	}
	h, err := r.state(ctx)
	if err != nil {
		return nil, err
	}

	p, step := r.attempts, h.Latest(q.Place)
	t := step.Tries()
	if h.End != nil || t.Token == "" || t.Token != q.Token {
		p.dropRemote(q.Place, q.Token)
		return heartbeatReply{Gone: true}, nil
	}

	p.mu.Lock()
	remote := p.remoteAttempt(q.Place, q.Token)
	var have received
	if !remote.gone {
		remote.seen, remote.checkpoint = time.Now(), cmp.Or(q.Checkpoint, remote.checkpoint)
		have = p.streams.receive(q.Place, q.Token, q.Output, q.Ending != nil)
		// Accept the ending only after all output has arrived, because the holder stops sending once the step has
		// finished.
		if !have.lacks(q.Output) {
			remote.ending = cmp.Or(remote.ending, q.Ending)
		}
	}
	reply, e := heartbeatReply{Gone: remote.gone, Stop: remote.stop || (h.Cancel != nil && !q.Shielded), Have: have}, remote.ending
	checkpoint := cmp.Or(remote.checkpoint, t.Checkpoint)
	p.mu.Unlock()
	remote.wakeup.Notify()

	if e == nil || r.x != nil || reply.Gone || r.expectsPredecessor(&h) {
		return reply, nil
	}

	// The workflow is blocked, so no run would store the ending.
	step = openRecord(&step, 1, history.Tries{N: t.N, Checkpoint: checkpoint})
	if e.Outcome != nil {
		open := h.Places()[q.Place]
		step = history.Record{Place: q.Place, Name: strings.TrimSuffix(open.Name, limitedSuffix), At: r.hosted.now().UnixMilli(), ID: q.Token, Always: open.Always, Outcome: *e.Outcome}
	}

	write := report{Number: h.Writes + 1, Steps: []history.Record{step}, Block: h.Block}
	if _, err := r.forwardToEntity(ctx, &sharding.Call{Method: r.hosted.defs[r.hosted.write.Name()], Request: write}); err != nil {
		return nil, err
	}
	p.dropRemote(q.Place, q.Token)
	return heartbeatReply{Gone: true}, nil
}

// awaitRemote waits for the attempt that s.tries identifies, and removes its token from there. The ending
// is empty if the attempt was interrupted or its node is silent.
func (s *stepRun) awaitRemote(ctx context.Context) ending {
	w, x, r, t := s.w, s.w.x, s.record, &s.tries
	p := x.attempts
	w.releasePermit()
	x.unmetRemote.Add(-1)
	s.streamed = t.Token
	x.setActivity(s.active, "runs "+r.Name+" on "+t.Node)
	p.mu.Lock()
	remote := p.remoteAttempt(r.Place, t.Token)
	p.mu.Unlock()

	silence := time.NewTimer(remoteTimeout)
	defer silence.Stop()
	for done := ctx.Done(); ; {
		x.awaitAttached(x.steps)
		if x.steps.Err() != nil {
			unwind()
		}

		// Abandon the attempt under the lock that heartbeats take, so that a late one cannot deliver an ending afterwards.
		p.mu.Lock()
		left := remoteTimeout - time.Since(remote.seen)
		remote.gone = remote.gone || (remote.ending == nil && left <= 0)
		remote.stop = remote.stop || (ctx.Err() != nil && x.steps.Err() == nil)
		e, checkpoint, gone := remote.ending, cmp.Or(remote.checkpoint, t.Checkpoint), remote.gone
		p.mu.Unlock()

		changed := !sameValue(checkpoint, t.Checkpoint)
		t.Checkpoint = checkpoint
		if gone {
			x.hosted.log.WarnContext(ctx, "node that runs a step of a workflow is silent", slog.String("entity_type", x.hosted.name), slog.String("entity_id", x.activation.ID),
				slog.String("step", r.Name), slog.String("holder", t.Node))
			e = &ending{}
		}

		if e != nil {
			p.streams.abandonOutput(r.Place, t.Token)
			t.Token, t.Node = "", ""
			x.setActivity(s.active, "runs "+r.Name)
			return *e
		}

		if changed {
			s.storeTries()
		}

		silence.Reset(left)
		select {
		case <-remote.wakeup:
		case <-silence.C:
		case <-done:
			done = nil
		case <-x.steps.Done():
			unwind()
		}
	}
}
