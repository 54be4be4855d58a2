package sweep

import (
	"cmp"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// Progress describes the sweep of one type on one node.
type Progress struct {
	Type string
	// Declared is Config.Declared.
	Declared bool
	// Deleted counts the histories that this process has deleted. Total includes earlier sweeps of the node's slices.
	Deleted, Total uint64
	// Postponed is the number of candidates for which Delete has failed.
	Postponed int
	// Reached is the time up to which the events have been passed. It is zero before the first round.
	Reached time.Time
	// Lag is how long the oldest event that has not been passed has been due.
	Lag time.Duration
	// Obstacle explains a delay without revealing entity IDs or user data. It is empty if there is none.
	Obstacle string
	// Since is when the sweep started to fail, and Cause is a recent error. They are zero if it is not failing.
	Since time.Time
	Cause string
}

// status is the part of a slice's state that other goroutines read.
type status struct {
	shard     sharding.LocalShard
	total     uint64
	postponed int
	// due is when the next event is due. It is zero if there is none.
	due             time.Time
	obstacle, cause string
	since           time.Time
	// backdated is set while the slice waits because of position.Floor.
	backdated bool
}

func (s *Sweep) publish(slice int, st *status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.statuses[slice] = st
}

func (s *Sweep) progress() Progress {
	s.mu.Lock()
	statuses := s.statuses
	s.mu.Unlock()
	p, now := Progress{Type: s.cfg.Type, Declared: s.cfg.Declared, Deleted: s.deleted.Load()}, s.cfg.Now()
	// Obstacles that stop a slice are reported in preference to minor ones.
	var minor, minorCause string
	for _, st := range statuses {
		if st == nil || !st.shard.Valid() {
			continue
		}
		p.Total, p.Postponed = p.Total+st.total, p.Postponed+st.postponed
		if !st.due.IsZero() {
			p.Lag = max(p.Lag, now.Sub(st.due))
		}

		p.Reached = now.Add(-s.cfg.After).Add(-p.Lag).Round(0).UTC()
		if !st.since.IsZero() && (p.Since.IsZero() || st.since.Before(p.Since)) {
			p.Since = st.since
		}
		switch {
		case st.obstacle != "":
			p.Obstacle, p.Cause = st.obstacle, st.cause
		case st.postponed > 0:
			minor, minorCause = "some entities cannot be checked or deleted", cmp.Or(st.cause, minorCause)
		case st.backdated && minor == "":
			minor = "some events were written with a clock that was behind, so their age is counted from their discovery"
		}
	}

	if p.Obstacle == "" {
		p.Obstacle, p.Cause = minor, minorCause
	}
	if s.cfg.Held {
		p.Obstacle = "all work is held for a restore or an import"
	}
	return p
}
