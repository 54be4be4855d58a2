package postgres

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// newCrowd returns a crowd of callers on a machine with a number of idle processors. It must run in virtual time.
func newCrowd(callers int, idle float64) *crowd {
	c := new(crowd)
	c.processors.simulate(idle)
	for range callers {
		c.enter()
		time.Sleep(meterPeriod)
	}
	return c
}

// delayedPace returns a pace whose statements take 2 ms plus a delay.
func delayedPace(c *crowd, delay time.Duration) pace {
	p := pace{crowd: c, started: time.Now()}
	for range 100 {
		p.fastest = 2 * time.Millisecond
		p.record(p.fastest + delay)
	}
	return p
}

func TestSmallGroupWaitsOnlyWhileProcessorsAreShort(t *testing.T) {
	for name, tt := range map[string]struct {
		callers, queued int
		idle            float64
		delay, want     time.Duration
	}{
		"short":                     {64, 1, 0, time.Millisecond, maxPace},
		"nearly idle processor":     {64, 1, 0.3, time.Millisecond, 0},
		"free, with unsteady disks": {256, 1, 3, time.Second, 0},
		"distant, steady server":    {64, 1, 0, 0, 0},
		"few callers":               {minCrowd - 1, 1, 0, time.Millisecond, 0},
		"large group":               {64, pacedGroup, 0, time.Millisecond, 0},
		"half of the callers":       {8, 4, 0, time.Millisecond, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSchedule(nil)
				s.pace = delayedPace(newCrowd(tt.callers, tt.idle), tt.delay)
				s.mustNext(t, nil, tt.want, s.many(0, tt.queued)...)

				l := &loader{busy: 1, queue: make([]*load, tt.queued), pace: delayedPace(s.pace.crowd, tt.delay)}
				started := time.Now()
				l.awaitLargerGroup(0, 0)
				if got := time.Since(started); got != tt.want {
					t.Errorf("the loads waited %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestPacedGroupStartsWhenFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSchedule(nil)
		s.pace = delayedPace(newCrowd(64, 0), time.Millisecond)
		s.in(0)
		time.AfterFunc(time.Millisecond, func() { s.many(1, pacedGroup-1) })

		started := time.Now()
		if group := s.awaitGroup(nil); len(group) != pacedGroup || time.Since(started) != time.Millisecond {
			t.Errorf("got %d jobs after %v, want %d after 1ms", len(group), time.Since(started), pacedGroup)
		}
	})
}

// A load tries only once to open a lane. If none was free, the lane that finishes first must read it, because the other
// one may hang.
func TestPacedLaneStaysForLateLoad(t *testing.T) {
	for waited, want := range map[time.Duration]bool{time.Millisecond: false, time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			store := &Store{cfg: Config{}.WithDefaults()}
			l := &loader{store: store, busy: 2, lanes: 2, pace: delayedPace(newCrowd(64, 0), time.Millisecond)}
			go func() { _ = l.read(t.Context(), journal.Stream{}, 0, nil, nil) }() // ends with the test

			started := time.Now()
			time.Sleep(waited)
			if got := l.keepLane(started); got != want {
				t.Errorf("keepLane = %v after a load has waited for %v, want %v", got, waited, want)
			}
		})
	}
}

func TestPacingStopsWithFreeProcessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := delayedPace(newCrowd(64, 0), time.Millisecond)
		p.crowd.processors.simulate(1)
		for range 2 {
			time.Sleep(meterPeriod)
			p.crowd.enter()
		}
		if got := p.interval(); got != 0 {
			t.Errorf("got an interval of %v, want none", got)
		}
	})
}

func TestKernelReportsProcessorTimes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports the times")
	}

	stop := make(chan struct{})
	var computing sync.WaitGroup
	defer computing.Wait()
	defer close(stop)
	computing.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				runtime.Gosched()
			}
		}
	})

	first := readProcessorTimes(time.Now())
	waittest.Until(t, "the busy time grows", func() bool { return readProcessorTimes(time.Now()).busy > first.busy+meterPeriod })
	if first.busy == 0 || first.idle == 0 {
		t.Errorf("got %+v, want the times since the machine has started", first)
	}
}
