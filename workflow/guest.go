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

// guest is an attempt that runs on an earlier owner of the workflow; see handover.go. It is guarded by
// board.mu.
type guest struct {
	token string
	// seen is when the latest beat arrived, or when the owner learned of the attempt.
	seen time.Time
	// stop is set if the attempt must be canceled, and gone if the owner has given up on it.
	stop, gone bool
	checkpoint *history.Value
	ending     *ending
	// bell rings after each beat.
	bell wait.Bell
}

// guest returns the guest with a token, and creates it if necessary. p.mu must be held.
func (p *board) guest(place, token string) *guest {
	g := p.guests[place]
	if g == nil || g.token != token {
		g = &guest{token: token, seen: time.Now(), bell: wait.NewBell()}
		if p.guests == nil {
			p.guests = map[string]*guest{}
		}
		p.guests[place] = g
	}
	return g
}

// dropGuest forgets a guest whose token is no longer in the history.
func (p *board) dropGuest(place, token string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if g := p.guests[place]; g != nil && g.token == token {
		delete(p.guests, place)
	}
}

// renewGuests restarts the leases of the guests, whose beats could not arrive while the run was detached.
func (p *board) renewGuests() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range p.guests {
		g.seen = time.Now()
	}
}

// beat handles a holder's message. It has no effect unless the history has the holder's token, so a
// late beat cannot change a workflow that has moved on, finished or been erased.
func (r *runner) beat(ctx context.Context, c *sharding.Call) (any, error) {
	q, _ := c.Request.(beat)
	if err := r.sync(ctx); err != nil {
		return nil, err
	}
	h, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	p, step := r.board, h.Latest(q.Place)
	t := step.Tries()
	if h.End != nil || t.Token == "" || t.Token != q.Token {
		p.dropGuest(q.Place, q.Token)
		return beatReply{Gone: true}, nil
	}
	p.mu.Lock()
	g := p.guest(q.Place, q.Token)
	var have received
	if !g.gone {
		g.seen, g.checkpoint = time.Now(), cmp.Or(q.Checkpoint, g.checkpoint)
		if have = p.streams.receive(q.Place, q.Token, q.Output, q.Ending != nil); !have.lacks(q.Output) {
			g.ending = cmp.Or(g.ending, q.Ending)
		}
	}
	reply, e := beatReply{Gone: g.gone, Stop: g.stop || h.Cancel != nil && !q.Shielded, Have: have}, g.ending
	checkpoint := cmp.Or(g.checkpoint, t.Checkpoint)
	p.mu.Unlock()
	g.bell.Ring()
	if e == nil || r.x != nil || reply.Gone || r.expectsPredecessor(&h) {
		return reply, nil
	}
	// The workflow is blocked, so no run would store the ending.
	step = openRecord(&step, 1, history.Tries{N: t.N, Checkpoint: checkpoint})
	if e.Outcome != nil {
		open := h.Places()[q.Place]
		step = history.Record{Place: q.Place, Name: strings.TrimSuffix(open.Name, limitedSuffix), At: r.b.now().UnixMilli(), ID: q.Token, Always: open.Always, Outcome: *e.Outcome}
	}
	write := report{Number: h.Writes + 1, Steps: []history.Record{step}, Block: h.Block}
	if _, err := r.pass(ctx, &sharding.Call{Method: r.b.defs[r.b.write.Name()], Request: write}); err != nil {
		return nil, err
	}
	p.dropGuest(q.Place, q.Token)
	return beatReply{Gone: true}, nil
}

// awaitGuest waits for the attempt that s.tries identifies, and removes its token from there. The ending
// is empty if the attempt was interrupted or its node is silent.
func (s *stepRun) awaitGuest(ctx context.Context) ending {
	w, x, r, t := s.w, s.w.x, s.r, &s.tries
	p := x.board
	w.release()
	x.unmetGuests.Add(-1)
	s.streamed = t.Token
	x.describe(s.active, "runs "+r.Name+" on "+t.Node)
	p.mu.Lock()
	g := p.guest(r.Place, t.Token)
	p.mu.Unlock()
	silence := time.NewTimer(guestFor)
	defer silence.Stop()
	for done := ctx.Done(); ; {
		if x.awaitAttached(x.steps); x.steps.Err() != nil {
			unwind()
		}
		p.mu.Lock()
		left := guestFor - time.Since(g.seen)
		g.gone = g.gone || g.ending == nil && left <= 0
		g.stop = g.stop || ctx.Err() != nil && x.steps.Err() == nil
		e, checkpoint, gone := g.ending, cmp.Or(g.checkpoint, t.Checkpoint), g.gone
		p.mu.Unlock()
		changed := !sameValue(checkpoint, t.Checkpoint)
		t.Checkpoint = checkpoint
		if gone {
			x.b.log.WarnContext(ctx, "node that runs a step of a workflow is silent", slog.String("entity_type", x.b.name), slog.String("entity_id", x.a.ID),
				slog.String("step", r.Name), slog.String("holder", t.Node))
			e = &ending{}
		}
		if e != nil {
			p.streams.abandon(r.Place, t.Token)
			t.Token, t.Node = "", ""
			x.describe(s.active, "runs "+r.Name)
			return *e
		}
		if changed {
			s.store()
		}
		silence.Reset(left)
		select {
		case <-g.bell:
		case <-silence.C:
		case <-done:
			done = nil
		case <-x.steps.Done():
			unwind()
		}
	}
}
