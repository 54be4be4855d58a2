package check

import (
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
)

// Window is a part of a run.
type Window struct {
	Name string
	// Since is when what was before had ended: a request from before it may have been
	// disturbed by that.
	Since    time.Duration
	From, To time.Duration
}

// Planned checks that every request was answered that was due or under way in a
// window, while tasks stopped and started in order, and that there were requests.
func Planned(records []load.Record, windows ...Window) []Violation {
	var f findings
	for _, w := range windows {
		n := 0
		for i := range records {
			r := &records[i]
			if r.Due < w.Since || r.Done < w.From || r.Due >= w.To {
				continue
			}
			n++
			if !r.Good() {
				f.report(NoneFailed, w.Name, "request %d, a %s at %v by %s, keep-alive %v: %s: %s", r.N, r.Kind, r.Due, r.By, r.KeepAlive, r.Class, r.Error)
			}
		}
		if n == 0 {
			f.report(Seen, w.Name, "no request was sent between %v and %v", w.From, w.To)
		}
	}
	return f.result()
}

// Owners checks what the registry has seen of some nodes.
func Owners(r *owners.Registry) []Violation {
	var f findings
	if s := r.Summary(); s.Proofs == 0 {
		f.report(Seen, "registry", "%v", owners.ErrNothingSeen)
	}
	for _, o := range r.Overlaps() {
		f.report(OneOwner, o.Entity, "from %v to %v: %s and %s", o.From, o.To, o.One, o.Other)
	}
	return f.result()
}

// Enough checks that a run says something: that requests of each kind were
// answered, and keys were sent again.
func Enough(records []load.Record) []Violation {
	var f findings
	good, again := map[load.Kind]int{}, 0
	for i := range records {
		if records[i].Class == load.OK {
			good[records[i].Kind]++
		}
		if records[i].Again {
			again++
		}
	}

	for _, k := range []load.Kind{load.Deposit, load.Withdraw, load.Read} {
		if good[k] == 0 {
			f.report(Seen, "load", "no %s has succeeded, so the run proves nothing", k)
		}
	}

	if again == 0 {
		f.report(Seen, "load", "no key was sent twice, so the run does not test idempotency")
	}
	return f.result()
}
