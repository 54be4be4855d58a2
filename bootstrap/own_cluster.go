package bootstrap

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

// The store identifies a node's own cluster among the clusters that discovery finds. The node never joins the voters that
// the store lists, because a laptop or a standby region with access to the store would then join too.

// storeView is an optional interface of a [Joiner]. Its methods must be safe for concurrent use.
type storeView interface {
	// HasStore reports whether a store prevents a second cluster from forming.
	HasStore() bool
	// ClaimedGeneration returns the generation that [History] has last read from the store, or 0. renewed is set if
	// that generation was seen to write to this store, which rules out a restored copy.
	ClaimedGeneration() (generation uint64, renewed bool)
}

// noStore is the storeView of other joiners.
type noStore struct{}

// HasStore implements storeView.
func (noStore) HasStore() bool { return false }

// ClaimedGeneration implements storeView.
func (noStore) ClaimedGeneration() (generation uint64, renewed bool) { return 0, false }

// isMemberOf reports whether the response lists members of a generation.
func (a Answer) isMemberOf(generation uint64) bool {
	return len(a.Seeds) > 0 && a.Generation == generation
}

// hasFound reports whether a current response lists members of a generation.
func (r *round) hasFound(generation uint64) bool {
	for _, a := range r.answers {
		if a.isMemberOf(generation) && time.Since(a.At) <= r.b.conf.Settings.AnswerTTL {
			return true
		}
	}
	return false
}

// aloneAfter is how long discovery may lag behind a running cluster without a warning.
const aloneAfter = 10 * time.Second

// warnIfAlone logs at intervals that a cluster is running on the store, while discovery lists only this node. The node
// then can neither join nor form a cluster, which blocks a rolling update.
func (r *round) warnIfAlone(ctx context.Context, now time.Time) {
	_, renewed := r.store.ClaimedGeneration()
	isAlone := len(r.points) == 1 && r.answers[r.points[0]].Node == r.b.self.Node.ID
	switch {
	case !renewed || !isAlone:
		r.warnAloneAt = time.Time{}
	case r.warnAloneAt.IsZero():
		r.warnAloneAt = now.Add(aloneAfter)
	case !now.Before(r.warnAloneAt):
		r.warnAloneAt = now.Add(r.b.conf.RemindInterval)
		r.b.conf.Logger.WarnContext(ctx, "another node is using the store, but this node discovers only itself "+
			"and cannot join it: set or correct the discovery (HOLDFAST_DISCOVERY or Config.Discovery)")
	}
}

// preferOwnCluster drops the responses of other generations if the store's generation has responded.
func (r *round) preferOwnCluster(answers []Answer) []Answer {
	own, _ := r.store.ClaimedGeneration()
	if !r.hasFound(own) {
		return answers
	}

	return slices.DeleteFunc(answers, func(a Answer) bool { return len(a.Seeds) > 0 && a.Generation != own })
}

// deferRejection reports whether the node should keep looking for its own cluster after another one has permanently
// rejected it. It does so for one AttemptTimeout, if a silent contact point or another source may lead to that cluster.
func (r *round) deferRejection() bool {
	own, _ := r.store.ClaimedGeneration()
	if own == 0 || r.hasFound(own) || (!r.gaps.SkippedSources && len(r.answers) >= len(r.points)) {
		return false
	}

	if r.rejectedAt.IsZero() {
		r.rejectedAt = time.Now()
	}
	return time.Since(r.rejectedAt) < r.b.conf.AttemptTimeout
}

// joinThroughOtherSources joins the store's running cluster if only a later discovery source lists it, and reports
// whether this node is now a member. Those sources have no effect on forming a cluster, and cannot make Run fail.
func (r *round) joinThroughOtherSources(ctx context.Context) bool {
	own, renewed := r.store.ClaimedGeneration()
	if !renewed || own == r.ignoredGeneration || r.hasFound(own) {
		return false
	}

	var answers []Answer
	others := slices.DeleteFunc(slices.Clone(r.allPoints), func(p ContactPoint) bool { return slices.Contains(r.points, p) })
	for _, o := range r.b.prober.probe(ctx, others) {
		if o.err == nil && o.answer.isMemberOf(own) {
			answers = append(answers, o.answer)
		}
	}

	d := Decide(time.Now(), r.b.self, r.b.conf.Settings, Observations{Answers: answers})
	if d.Action != Join {
		return false
	}

	d.Reason += ", in a later discovery source"
	r.b.last.Store(&d)
	r.logDecision(ctx, d, time.Now())

	done, err := r.executeDecision(ctx, d)
	if isFinal(err) {
		r.ignoredGeneration = own
		r.b.conf.Logger.WarnContext(ctx, "ignoring the cluster of a later discovery source", slog.Uint64("generation", own), slog.Any("error", err))
	}
	return done
}
