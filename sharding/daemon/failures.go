package daemon

import (
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/safeurl"
	"github.com/holdfast-go/holdfast/sharding"
)

// maxProbation limits how long a process that has failed must run before it counts as healthy,
// unless Config.MaxBackoff is longer.
const maxProbation = 10 * time.Minute

// failures tracks the failing processes of one daemon on one node.
type failures struct {
	mu        sync.Mutex
	byProcess map[*process]*streak
}

// streak is a series of consecutive failures.
type streak struct {
	sharding.BackgroundFailure
	// over is when the process counts as healthy, unless it fails again.
	over time.Time
}

// recordFailure records that Run has returned err after the given time, and will be called again after
// backoff. A process is healthy once it has run twice as long as it did before failing, and at
// least for Config.MaxBackoff.
func (f *failures) recordFailure(b *process, err error, ran, backoff time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	s := f.byProcess[b]
	if s == nil || now.After(s.over) {
		s = &streak{BackgroundFailure: sharding.BackgroundFailure{Kind: sharding.KindDaemon, ID: b.d.ID(b.p.Index), Since: now}}
		f.byProcess[b] = s
	}
	s.Attempts++
	s.Cause = safeurl.Text(err.Error())
	s.over = now.Add(backoff + max(b.d.cfg.MaxBackoff, min(2*ran, maxProbation)))
}

func (f *failures) forget(b *process) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byProcess, b)
}

func (f *failures) list() (all []sharding.BackgroundFailure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.byProcess {
		if !time.Now().After(s.over) {
			all = append(all, s.BackgroundFailure)
		}
	}
	return all
}
