package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Copy copies one store into another, which must be empty or hold an unfinished copy of the
// same source. In the second case, Copy resumes. It never changes the source; see [Move].
//
// Both stores then have the same unfinished work, so Copy marks the target as [Hold] does.
// Call [Resume] to let its workflows, reminders, reactions and schedules run.
//
// Copy reads back everything that it writes, and returns a [*DifferentError] if that differs
// from the source. It also returns the errors of [Export] and [Import]. Because Copy creates
// no archive, only the Counts of the result are set.
//
// Recorded commands older than 23 hours are copied but not compared, because either store
// may delete them at any moment once they are a day old.
func Copy(ctx context.Context, from, to journal.Journal, o Options) (Footer, error) {
	ctx = bulk.Patient(ctx)
	c, err := newCopier(ctx, from, to, o, false)
	if err == nil {
		c.holds = true
		err = c.closeTarget(ctx, false)
	}
	if err == nil {
		err = c.finish(ctx)
	}
	if err != nil {
		return Footer{}, err
	}
	return Footer{Counts: c.state.Counts}, nil
}

// copyState is the progress of a copy. It is stored as the Owner of the target's import row.
type copyState struct {
	carry.Import

	ID string `json:"copy"`
	// Move is set if the copy was started by Move.
	Move bool `json:"move,omitempty"`
	// Clusters has the names of the source's clusters.
	Clusters []string `json:"clusters,omitempty"`
	// InPass is set during a pass. The streams before Cursor are then finished, and Counts describes them.
	InPass bool   `json:"inPass,omitempty"`
	Cursor []byte `json:"cursor,omitempty"`
	Counts Counts `json:"counts"`
	// Stopped is the source's revision when the pass started, or "" if the source may have been changing.
	Stopped string `json:"stopped,omitempty"`
}

// parseCopyState returns the zero state if no copy has written the row.
func parseCopyState(row journal.Claim) (s copyState) {
	if json.Unmarshal([]byte(row.Owner), &s) != nil {
		return copyState{}
	}
	return s
}

// copier makes one store equal to another.
type copier struct {
	from     journal.Journal
	to       *target
	opts     Options
	progress *progress
	since    time.Time // older records are not compared

	clusters []Cluster
	types    []ownedType
	omit     func(journal.Stream) bool
	// live is set if a later pass will follow. running is also set if Options.Force has ignored voters.
	live, running bool
	// holds is set if the source stays usable, so that the work of the target must be held.
	holds bool

	row   journal.Claim // the target's import row
	state copyState
	// fresh is set while the target has only the streams that the current pass has written.
	fresh bool
	// swept is set if the last pass has removed all streams that only the target had.
	swept     bool
	positions carry.Positions
}

// newCopier checks the source, and reads the state of an earlier copy.
func newCopier(ctx context.Context, from, to journal.Journal, o Options, live bool) (c *copier, err error) {
	c = &copier{from: from, to: newTarget(to, o), opts: o, live: live, progress: newProgress(o), since: time.Now().Add(-recordsKept), positions: carry.Positions{}}
	if c.clusters, c.types, err = checkSource(ctx, from, o.Force || live); err != nil {
		return nil, err
	}
	c.running = live || checkStopped("source", c.clusters) != nil
	if c.omit, err = omitFilter(ctx, from); err != nil {
		return nil, err
	}
	if c.row, err = to.ReadClaim(ctx, importRow); err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	c.state = parseCopyState(c.row)
	return c, nil
}

// closeTarget checks the target, and keeps clusters from forming on it.
func (c *copier) closeTarget(ctx context.Context, move bool) error {
	c.fresh = c.state.ID == "" || len(c.row.Voters) == 0
	if c.fresh {
		if err := checkEmpty(ctx, c.to.s); err != nil {
			return err
		}
	}

	present, err := Clusters(ctx, c.to.s)
	if err != nil {
		return err
	}
	c.to.setClusters(c.clusters, present)
	if c.fresh {
		if err := checkStopped("target", present); err != nil && !c.opts.Force {
			return err
		}
		c.state, c.row.Generation = copyState{ID: rand.Text()}, c.to.generation
		for _, cluster := range c.clusters {
			c.state.Clusters = append(c.state.Clusters, cluster.Name)
		}
		if move {
			c.row.Generation += generationReserve
		}
	} else if err := c.checkResumable(present, move); err != nil {
		return err
	}

	// A cluster takes its generation from the clock whenever it forms, so the source may have overtaken the move.
	// The target's rows must stay ahead of the source, but all events keep the generation of the first ones.
	for _, cluster := range c.clusters {
		if cluster.Generation >= c.row.Generation {
			c.state.EventGeneration = cmp.Or(c.state.EventGeneration, c.row.Generation)
			c.row.Generation = cluster.Generation + 1
		}
	}

	c.to.generation, c.to.eventGeneration = c.row.Generation, c.state.EventGeneration
	c.state.Move, c.row.Voters = move, []string{absentVoter}
	if move {
		c.row.Voters = []string{mark.MovingVoter}
	}
	if err := c.saveState(ctx); err != nil {
		return err
	}

	// New nodes wait for a voter that never responds, so no cluster forms on the partial copy.
	return c.to.setVoters(ctx, c.to.names, []string{absentVoter})
}

// checkResumable returns an error unless the unfinished copy in the target can be continued.
func (c *copier) checkResumable(present []Cluster, move bool) error {
	if c.state.Move && !move {
		return fmt.Errorf("%w: continue it with 'holdfast journal move'", ErrUnfinished)
	}
	for _, name := range c.state.Clusters {
		if !slices.ContainsFunc(c.clusters, func(have Cluster) bool { return have.Name == name }) {
			return fmt.Errorf("%w: it is a copy of cluster %q, which this source does not have: %s", ErrUnfinished, name, startOver)
		}
	}

	for _, cluster := range present {
		if cluster.Generation > c.row.Generation {
			return fmt.Errorf("%w: cluster %q has run on it since the copy started", ErrNotEmpty, cluster.Name)
		}
	}

	for _, cluster := range c.clusters {
		// A projection must be able to distinguish the source's events from the imported ones by their generation.
		if cluster.Generation == carry.EventGeneration(c.row) || (!c.state.Move && cluster.Generation > c.row.Generation) {
			return fmt.Errorf("%w, and cluster %q has since reached the copy's generation in the source: %s", ErrUnfinished, cluster.Name, startOver)
		}
	}
	return nil
}

// saveState stores the state. It fails if another copy has taken over the target.
func (c *copier) saveState(ctx context.Context) error {
	text, _ := json.Marshal(c.state) // cannot fail
	c.row.Owner = string(text)
	row, swapped, err := c.to.s.SwapClaim(ctx, importRow, c.row.Version, c.row)
	switch {
	case err != nil:
		return fmt.Errorf("archive: save the progress of the copy: %w", err)
	case !swapped:
		return fmt.Errorf("%w: another copy is writing to the target", ErrAlive)
	}
	c.row.Version = row.Version
	return nil
}

// revision returns a string that changes when a cluster runs on the source. It is "" if the source has no cluster.
func (c *copier) revision(ctx context.Context) (string, error) {
	var text []byte
	for _, cluster := range c.clusters {
		row, err := c.from.ReadClaim(ctx, cluster.Name)
		if err != nil {
			return "", fmt.Errorf("archive: claim of cluster %q: %w", cluster.Name, err)
		}
		if row.Generation != cluster.Generation {
			return "", fmt.Errorf("%w: cluster %q has started on the source during the copy", ErrAlive, cluster.Name)
		}
		text = fmt.Appendf(text, "%d/%d/%q ", row.Generation, row.Version, row.Owner)
	}
	return string(text), nil
}

// finish copies everything that the target lacks from a stopped source, and lets clusters form on the target.
func (c *copier) finish(ctx context.Context) error {
	wasEmpty := c.fresh
	if err := c.lastPass(ctx); err != nil {
		return err
	}
	if !wasEmpty && !c.swept {
		if err := c.removeLeftovers(ctx); err != nil {
			return err
		}
	}

	if err := c.copyBacklogs(ctx); err != nil {
		return err
	}
	carried, err := carriedRows(ctx, c.from, c.types)
	if err != nil {
		return err
	}
	if _, err := c.revision(ctx); err != nil {
		return err
	}
	if err := c.to.storeRows(ctx, append(ownerRows(c.types), carried...)); err != nil {
		return err
	}
	if c.holds { // before a cluster can form
		if err := markHeld(ctx, c.to.s); err != nil {
			return err
		}
	}
	if err := c.saveState(ctx); err != nil { // confirms that this copy still owns the target
		return err
	}
	if err := c.to.setVoters(ctx, c.to.names, nil); err != nil {
		return err
	}
	c.row.Voters = nil
	return c.saveState(ctx)
}

// lastPass compares every stream at least once since the source has stopped.
func (c *copier) lastPass(ctx context.Context) error {
	stopped, err := c.revision(ctx)
	if err != nil {
		return err
	}
	if c.running {
		stopped = ""
	}

	// A resumed pass skips the streams before its cursor. That is sufficient only if the source has not run since the pass
	// started. Otherwise a complete pass must follow.
	skips := len(c.state.Cursor) > 0
	if _, err := c.runPass(ctx, stopped); err != nil {
		return err
	}
	if skips && stopped != "" && stopped == c.state.Stopped {
		for st, err := range listStreams(ctx, c.from) { // the skipped streams may include positions
			if err != nil {
				return err
			}
			if !c.omit(st) {
				c.positions.Add(st)
			}
		}
	} else if skips {
		if _, err := c.runPass(ctx, stopped); err != nil {
			return err
		}
	}

	// If Options.Force has ignored the source's voters, check with another pass that no node is still writing.
	if !c.running {
		return nil
	}
	again, err := c.runPass(ctx, stopped)
	if err == nil && len(again.advanced) > 0 {
		return fmt.Errorf("%w: the source has changed during the copy: %w", ErrAlive, &DifferentError{again.advanced})
	}
	return err
}

// copyBacklogs stores the events that each projection has not handled yet.
func (c *copier) copyBacklogs(ctx context.Context) error {
	w := &importer{target: c.to}
	err := c.positions.Measure(ctx, c.from, func(st journal.Stream, b carry.Backlog) error {
		w.beginStream(st, 0, 0)
		return exportBacklog(&exporter{stream: st, counts: &c.state.Counts, emit: func(b *batch) error { return w.writeContents(ctx, b) }}, b)
	})
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	return w.flush(ctx)
}

// removeLeftovers removes the streams that only the target has: backlogs from an interrupted copy, and streams
// whose last command record has expired in the source. It searches for the latter only if the counts differ.
func (c *copier) removeLeftovers(ctx context.Context) error {
	var kept uint64
	for page, err := range listPages(ctx, c.to.s, "") {
		if err != nil {
			return err
		}
		var left []bulk.Removal
		for _, st := range page.Streams {
			if c.omit(st) {
				left = append(left, bulk.Removal{Stream: st})
			}
		}
		kept += uint64(len(page.Streams) - len(left))
		if err := c.to.remove(ctx, left); err != nil {
			return err
		}
	}
	if kept == c.state.Counts.Streams {
		return nil
	}

	for page, err := range listPages(ctx, c.to.s, "") {
		if err != nil {
			return err
		}
		sums, err := summarize(ctx, c.from, page.Streams)
		if err != nil {
			return err
		}

		var left []bulk.Removal
		for i, sum := range sums {
			if sum == (bulk.Summary{}) {
				left = append(left, bulk.Removal{Stream: page.Streams[i]})
			}
		}
		if err := c.to.remove(ctx, left); err != nil {
			return err
		}
	}
	return nil
}
