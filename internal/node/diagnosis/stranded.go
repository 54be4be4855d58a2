package diagnosis

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/problems"
)

// Workflows are stranded if no member has their type, for example after a rollback. They cannot change in that state, so the
// leader searches the store only once after each change of the members.

const (
	// strandedEvery is how often the leader compares the members. It searches if they are the same twice in a row, so that
	// replacing the only host of a type is no problem.
	strandedEvery = 30 * time.Second
	// strandedTimeout limits one search.
	strandedTimeout = time.Minute
)

// watchStranded updates w.stranded until ctx is done.
func (w *Watch) watchStranded(ctx context.Context) {
	if w.cfg.Journal == nil {
		return
	}

	var previous, searched []member.Member
	sameID := func(a, b member.Member) bool { return a.ID == b.ID }
	for wait.Sleep(ctx, strandedEvery) {
		members := w.cfg.Cluster.View().Members
		isStable := slices.EqualFunc(members, previous, sameID)
		previous = members
		if !isStable || !w.cfg.Cluster.Leads() || slices.EqualFunc(members, searched, sameID) {
			continue
		}

		searching, cancel := context.WithTimeout(ctx, strandedTimeout)
		types, err := w.cfg.FindStranded(searching, func(name string) bool { return isKnown(members, name) })
		cancel()
		if err == nil {
			searched = members
		} else if ctx.Err() == nil {
			w.cfg.Logger.WarnContext(ctx, "cannot check for unfinished workflows of removed types", slog.Any("error", err))
		}

		if err == nil || len(types) > 0 {
			w.mu.Lock()
			w.stranded = types
			w.mu.Unlock()
		}
	}
}

// checkStranded reports the stranded types that still have no member.
func (w *Watch) checkStranded(context.Context, time.Time) []problems.Problem {
	members := w.cfg.Cluster.View().Members
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stranded = slices.DeleteFunc(w.stranded, func(name string) bool { return isKnown(members, name) })

	var out []problems.Problem
	for _, name := range w.stranded {
		p := problems.New(problems.FlowBlocked, name, "unfinished workflows of type %s cannot run, because no node has that type", name)
		p.Do = "deploy a release that has the type, or set Formerly if it was renamed; finish or terminate its workflows before you remove it"
		out = append(out, p)
	}
	return out
}

func isKnown(members []member.Member, entityType string) bool {
	return slices.ContainsFunc(members, func(m member.Member) bool { return m.Knows(entityType) })
}
