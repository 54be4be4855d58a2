package diagnosis

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding/placement"
)

const (
	// row of the store that keeps the past of a cluster, beside that of its generation.
	row = "holdfast.problems/"
	// sign is how often the leader writes that the cluster runs.
	sign = 30 * time.Second
	// again is how long a node waits after the store, or some node, did not answer.
	again = 2 * time.Second
	// tries bounds how often a node writes the row anew because another one has.
	tries = 5
	// heldFor is how long an operator's order may keep a node back before it is a problem.
	heldFor = 24 * time.Hour
)

// past is what the row has.
type past struct {
	// Alive is when the leader wrote last, and Generation which one it led.
	Alive      time.Time          `json:"alive"`
	Generation uint64             `json:"generation"`
	Past       []problems.Problem `json:"past"`
	// Held has the nodes that operators keep back, and since when.
	Held map[member.NodeID]time.Time `json:"held,omitempty"`
}

// errIncomplete: some nodes have not said yet what they see.
var errIncomplete = errors.New("some nodes did not answer")

// remember keeps in the store what began and ended, until ctx ends.
func (w *Watch) remember(ctx context.Context, news <-chan struct{}) {
	if w.cfg.Journal == nil {
		return
	}
	for {
		wait := sign
		if w.write(ctx) != nil {
			wait = again
		}
		timer := time.NewTimer(wait)
		select {
		case <-news:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// write adds to the row what this node knows, and reads what others wrote. The leader asks all
// nodes first, to end what nobody sees any more.
func (w *Watch) write(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, again)
	defer cancel()
	seen, leads := problems.Report{List: w.book.List()}, w.cfg.Cluster.Leads()
	if leads {
		seen = w.All(ctx)
	}
	claim, err := w.cfg.Journal.ReadClaim(ctx, row+w.cfg.Name)
	for range tries {
		if err != nil {
			return err
		}
		var kept past
		_ = json.Unmarshal([]byte(claim.Owner), &kept) // what cannot be read is written anew
		next := w.merge(kept, seen.Problems, leads, len(seen.Silent) == 0)
		w.mu.Lock()
		w.past = next.Past
		w.mu.Unlock()
		text, err := json.Marshal(next)
		if err != nil || string(text) == claim.Owner {
			return err
		}
		var swapped bool
		if claim, swapped, err = w.cfg.Journal.SwapClaim(ctx, row+w.cfg.Name, claim.Version, journal.Claim{Owner: string(text)}); err != nil {
			return err
		}
		if swapped {
			if len(seen.Silent) > 0 {
				return errIncomplete
			}
			return nil
		}
	}
	return nil
}

// merge adds what this node knows to what is kept. The leader also notes that the cluster runs.
func (w *Watch) merge(kept past, seen []problems.Problem, leads, complete bool) past {
	own := w.book.List()
	known := slices.Concat(own.Past, own.Problems)
	for i := range known {
		known[i] = stored(known[i])
	}
	list := problems.List{Past: kept.Past}.Merge(problems.List{Past: known})
	if !leads {
		kept.Past = list.Past
		return kept
	}
	now := time.Now().UTC().Truncate(time.Millisecond)
	generation := w.cfg.Cluster.View().Generation
	if p, ok := w.stopped(kept, generation, now); ok {
		list = list.Merge(problems.List{Past: []problems.Problem{p}})
	}
	for i := range list.Past {
		p := &list.Past[i]
		open := slices.ContainsFunc(seen, func(o problems.Problem) bool { return o.Kind == p.Kind && stored(o).About == p.About })
		switch {
		case !p.Ended.IsZero() || open || !complete:
		case p.Kind == problems.NoMajority:
			p.Ended, p.Outcome = now, problems.New(p.Kind, p.About, "").Over // or this node would not lead
		case generation != kept.Generation && p.Since.Before(w.began):
			p.Ended, p.Outcome = now, "the cluster formed again"
		default:
			p.Ended, p.Outcome = now, "no node sees it any more"
		}
	}
	return past{Alive: now, Generation: generation, Past: list.Past, Held: w.heldSince(kept.Held, now)}
}

// stopped finds out whether no node ran between the last sign of life and this generation. If
// too few nodes were left, they have said so.
func (w *Watch) stopped(kept past, generation uint64, now time.Time) (problems.Problem, bool) {
	told := slices.ContainsFunc(kept.Past, func(p problems.Problem) bool { return p.Kind == problems.NoMajority && p.Ended.IsZero() })
	if kept.Alive.IsZero() || told || generation == kept.Generation || !w.began.After(kept.Alive) {
		return problems.Problem{}, false
	}
	p := problems.New(problems.AllStopped, w.cfg.Name, "no node of %s ran", w.cfg.Name)
	p.Since, p.Ended, p.Outcome = kept.Alive, now, p.Over
	return p, true
}

// stored is a problem as the store has it: without data of users.
func stored(p problems.Problem) problems.Problem {
	p = p.ForStrangers()
	p.Since, p.Ended, p.Until = p.Since.UTC().Truncate(time.Millisecond), p.Ended.UTC().Truncate(time.Millisecond), time.Time{}
	p.Callers, p.Next, p.Do, p.SeenBy = "", "", "", nil
	return p
}

// heldSince returns the nodes that operators keep back now, and since when.
func (w *Watch) heldSince(before map[member.NodeID]time.Time, now time.Time) map[member.NodeID]time.Time {
	held := map[member.NodeID]time.Time{}
	for id, level := range w.cfg.Cluster.Cordons() {
		if level == placement.Open {
			continue
		}
		if held[id] = now; !before[id].IsZero() {
			held[id] = before[id]
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heldBy = held
	return held
}

// held finds nodes that an operator's order has kept back for long.
func (w *Watch) held(_ context.Context, now time.Time) []problems.Problem {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.cfg.Cluster.Leads() {
		return nil
	}
	var out []problems.Problem
	for id, since := range w.heldBy {
		m, ok := w.cfg.Cluster.View().Find(id)
		if !ok || w.cfg.Cluster.Cordons()[id] == placement.Open || now.Sub(since) < heldFor {
			continue
		}
		p := problems.New(problems.ShardsHeld, m.Name(), "an operator has kept %s from shards for more than a day", m.Name())
		p.Since = since
		out = append(out, p)
	}
	return out
}
