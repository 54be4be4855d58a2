package postgres

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// meterPeriod is the minimum time between two readings of a processorMeter.
	meterPeriod = 100 * time.Millisecond
	// kernelTick is the unit of the times in /proc/stat.
	kernelTick = 10 * time.Millisecond
)

// processorMeter detects that the machine has no free processor, which means that less than a quarter of one was idle
// between the last two readings. Only Linux reports that time, so processors count as free on other systems.
// It is safe for concurrent use.
type processorMeter struct {
	short atomic.Bool

	mu   sync.Mutex
	last processorTimes
	// simulated replaces readProcessorTimes in tests.
	simulated func(now time.Time) processorTimes
}

// processorTimes is a reading of the total times of all processors.
type processorTimes struct {
	at         time.Time
	busy, idle time.Duration
}

func (m *processorMeter) areShort() bool { return m.short.Load() }

// update takes a reading if one is due. It never waits for another caller.
func (m *processorMeter) update(now time.Time) {
	if !m.mu.TryLock() {
		return
	}
	defer m.mu.Unlock()
	elapsed := now.Sub(m.last.at)
	if elapsed < meterPeriod {
		return
	}

	read := readProcessorTimes
	if m.simulated != nil {
		read = m.simulated
	}
	next := read(now)

	// The first reading has nothing to compare with, and some sandboxes report constant times.
	m.short.Store(m.last.busy > 0 && next.busy > m.last.busy && next.idle-m.last.idle < elapsed/4)
	m.last = next
}

// readProcessorTimes returns zero times if the kernel does not report them.
func readProcessorTimes(now time.Time) processorTimes {
	text, _ := os.ReadFile("/proc/stat") // an empty text fails below
	var user, nice, system, idle, iowait int64
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &iowait); err != nil {
		return processorTimes{at: now}
	}
	return processorTimes{at: now, busy: time.Duration(user+nice+system) * kernelTick, idle: time.Duration(idle+iowait) * kernelTick}
}
