package postgres

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// in queues a job with an append to each of the shards.
func (s *schedule) in(shards ...int) *job {
	j := &job{done: make(chan struct{})}
	for _, n := range shards {
		j.batch = append(j.batch, journal.Append{Stream: journal.Stream{Shard: journal.Shard{Type: "account", Index: n}, ID: "a"}})
	}
	s.slots <- struct{}{}
	s.add(j)
	return j
}

// many queues a job for each of count shards, from first on.
func (s *schedule) many(first, count int) (jobs []*job) {
	for n := range count {
		jobs = append(jobs, s.in(first+n))
	}
	return jobs
}

// mustNext ends the last group of a writer and gets its next one, which must have these jobs after this wait.
func (s *schedule) mustNext(t *testing.T, last []*job, wait time.Duration, want ...*job) []*job {
	t.Helper()
	start := time.Now()
	got := s.awaitGroup(last)
	if !slices.Equal(got, want) {
		t.Fatalf("got a group of %d jobs, want %d, or others", len(got), len(want))
	}
	if took := time.Since(start); took != wait {
		t.Fatalf("the group began after %v, want %v", took, wait)
	}
	return got
}

// beside returns when a group may begin while one with this number of appends is being written.
func beside(appends int) time.Duration { return stagger + time.Duration(appends)*perAppend }

// A caller may reuse its batch before the writer has released the shards.
func TestShardIsReleasedAfterBatchReuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		first := s.in(1)
		group := s.mustNext(t, nil, 0, first)
		clear(first.batch)
		s.mustNext(t, group, 0, s.in(1))
	})
}

func TestGroupStartsAlongsideSlowGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		first := s.mustNext(t, nil, 0, s.in(1), s.in(2))
		s.mustNext(t, nil, beside(2), s.in(3))
		time.Sleep(2 * stagger)
		s.mustNext(t, nil, 0, s.in(4))
		s.mustNext(t, first, beside(1), s.in(1)) // two others are under way
	})
}

func TestNextGroupStartsWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		first := s.mustNext(t, nil, 0, s.in(1))
		s.mustNext(t, first, 0, s.in(1), s.in(2))
	})
}

func TestGroupWaitsForPreviousCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		group := s.mustNext(t, nil, 0, s.in(1), s.in(2), s.in(3))
		time.Sleep(time.Millisecond)
		group = s.mustNext(t, group, beside(3)-time.Millisecond, s.in(1), s.in(2)) // the third does not come back
		one := s.in(1)
		time.AfterFunc(time.Millisecond, func() { s.in(2) })
		start := time.Now()
		group = s.awaitGroup(group)
		if len(group) != 2 || group[0] != one || time.Since(start) != time.Millisecond {
			t.Errorf("got %d jobs after %v, want both as soon as the second came", len(group), time.Since(start))
		}
	})
}

func TestLargeGroupStartsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		group := s.mustNext(t, nil, 0, s.many(0, 2*enough)...)
		s.mustNext(t, group, 0, s.many(0, enough)...)
	})
}

// A large group does not wait for the groups in flight, unless it is smaller than the previous one.
func TestLargeGroupStartsAlongsideOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		s.mustNext(t, nil, 0, s.in(0))
		s.mustNext(t, nil, 0, s.many(100, 2*enough)...)
		s.mustNext(t, nil, beside(2*enough), s.many(200, enough)...)
		time.AfterFunc(time.Millisecond, func() { s.many(300, enough) })
		start := time.Now()
		if group := s.awaitGroup(nil); len(group) != enough || time.Since(start) != time.Millisecond {
			t.Errorf("got %d jobs after %v, want %d as soon as they came", len(group), time.Since(start), enough)
		}
	})
}

// TestBlockedJobsFormNoLargeGroup: otherwise the writer would try again without a pause.
func TestBlockedJobsFormNoLargeGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		s.mustNext(t, nil, 0, s.many(0, enough)...)
		s.many(0, enough)
		s.mustNext(t, nil, 0, s.in(100))
		s.mustNext(t, nil, beside(1), s.in(101))
	})
}

func TestGroupsOfASlowServerBeginLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ took, wait time.Duration }{
			{time.Millisecond, beside(1)}, {20 * time.Millisecond, 10 * time.Millisecond}, {time.Minute, maxStagger},
		} {
			s := newSchedule(new(crowd))
			slow := s.mustNext(t, nil, 0, s.in(1))
			time.Sleep(c.took)
			s.mustNext(t, slow, 0, s.in(1))
			s.mustNext(t, nil, c.wait, s.in(2))
		}
	})
}

func TestIdleWriterStartsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		got := make(chan []*job)
		for range writers {
			go func() { got <- s.awaitGroup(nil) }()
		}

		for n, wait := range []time.Duration{0, beside(1), beside(1)} {
			synctest.Wait()
			start, j := time.Now(), s.in(n)
			if group := <-got; len(group) != 1 || group[0] != j || time.Since(start) != wait {
				t.Errorf("append %d began after %v in a group of %d, want %v and it alone", n, time.Since(start), len(group), wait)
			}
		}

		s.stop()
		if group := <-got; len(group) > 0 {
			t.Errorf("got a group of %d after the end", len(group))
		}
	})
}

func TestConcurrentGroupsShareNoShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		first := s.mustNext(t, nil, 0, s.in(1))
		both, behind, other := s.in(1, 2), s.in(2), s.in(3)
		second := s.mustNext(t, nil, beside(1), other)
		s.mustNext(t, second, beside(1), s.in(3))
		s.mustNext(t, first, beside(1), both, behind)
	})
}

func TestStopDrainsQueuedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		first := s.mustNext(t, nil, 0, s.in(1))
		same, other := s.in(1), s.in(2)
		s.stop()
		second := s.mustNext(t, nil, beside(1), other)
		third := s.mustNext(t, first, beside(1), same)
		s.mustNext(t, second, 0)
		s.mustNext(t, third, 0)
	})
}

func TestAllWritersEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		first := s.mustNext(t, nil, 0, s.in(1))
		var wg sync.WaitGroup
		for range writers - 1 {
			wg.Go(func() {
				for group := s.awaitGroup(nil); len(group) > 0; {
					group = s.awaitGroup(group)
				}
			})
		}

		s.in(1)
		synctest.Wait()
		s.stop()
		synctest.Wait()
		for len(first) > 0 {
			first = s.awaitGroup(first)
		}
		wg.Wait()
	})
}

func TestAbandonedJobIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(new(crowd))
		s.in(1).state.Store(jobAbandoned)
		s.mustNext(t, nil, 0, s.in(1))
		if len(s.slots) > 0 {
			t.Errorf("%d places are taken for nothing", len(s.slots))
		}
	})
}
