package polling

import (
	"cmp"
	"time"
)

const (
	// throttledFor is how long a throttled poll counts. A store that has recovered removes the longest gap in this time.
	throttledFor = 20 * time.Second
	// longGap is the gap from which polls count as spaced, and spacedPolls is the number that one measurement needs.
	longGap     = maxGap / 2
	spacedPolls = 4
	// peakFor is how long the highest latency of frequent polls is remembered.
	peakFor = 2 * time.Minute
)

// slowness distinguishes a store that is merely slow from one that the polls saturate. Only the first is about as slow
// for spaced polls as for frequent ones.
type slowness struct {
	// found is closed while the store is merely slow. spaced is then the mean duration of a spaced poll, and otherwise zero.
	found  chan struct{}
	spaced time.Duration
	// frequent is the moving average of the slow polls that were not spaced. peak is its maximum, reached at peakAt.
	frequent, peak time.Duration
	peakAt         time.Time
	// polls and total are the number and the duration of the spaced polls in the current measurement.
	polls int
	total time.Duration
	// notBefore is the earliest start of the next poll that counts as spaced.
	notBefore time.Time
}

func newSlowness() slowness { return slowness{found: make(chan struct{})} }

// observe records a poll, and the limiter's gap at its end.
func (s *slowness) observe(began time.Time, took, gap time.Duration, throttled bool) {
	now := began.Add(took)
	switch {
	case throttled:
		s.reset(now.Add(throttledFor))
	case s.spaced > 0 || gap < longGap:
		s.addFrequent(now, took)
		if gap == 0 || !s.nearPeak(now, s.spaced) {
			s.reset(now)
		}
	case began.After(s.notBefore):
		s.addSpaced(began, took)
	}
}

func (s *slowness) addFrequent(now time.Time, took time.Duration) {
	if took <= slowPoll {
		return
	}

	s.frequent = (15*cmp.Or(s.frequent, took) + took) / 16
	if s.frequent >= s.peak || now.Sub(s.peakAt) > peakFor {
		s.peak, s.peakAt = s.frequent, now
	}
}

func (s *slowness) addSpaced(began time.Time, took time.Duration) {
	s.polls, s.total, s.notBefore = s.polls+1, s.total+took, began.Add(longGap)
	if s.polls < spacedPolls {
		return
	}

	mean := s.total / spacedPolls
	s.polls, s.total = 0, 0
	if s.nearPeak(began, mean) {
		s.spaced = mean
		close(s.found)
	}
}

// nearPeak reports whether spaced polls with this latency are slow, and not much faster than frequent ones.
func (s *slowness) nearPeak(now time.Time, latency time.Duration) bool {
	return latency > slowPoll && (latency >= s.peak*3/4 || now.Sub(s.peakAt) > peakFor)
}

// reset withdraws the finding, and postpones the next measurement until notBefore.
func (s *slowness) reset(notBefore time.Time) {
	if s.spaced > 0 {
		s.found = make(chan struct{})
	}
	s.spaced, s.polls, s.total = 0, 0, 0

	if notBefore.After(s.notBefore) {
		s.notBefore = notBefore
	}
}
