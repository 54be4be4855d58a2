//go:build system

package generated_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// promisedTime is the time within which handlers and their backlogs must finish, according to the README.
const promisedTime = 4 * time.Second

// broken is the cause of a difference for which the documentation has no exception.
const broken = "broken"

// differences counts the deviations from a perfect run. The keys have the form what/cause.
func (w *world) differences(steady *world) map[string]int {
	counts := map[string]int{}
	add := func(what, cause string, m *message) {
		key := what + "/" + cause
		counts[key]++
		for ; *explain && m != nil; m, key = m.nestedAsk(), "  nested" {
			fmt.Printf("# %s: %s %d to %v in shard %d: %v; steady: %v\n", key, m.how, m.n, m.to,
				sharding.ShardOf(m.to.id(), w.shards), w.traces[m.n], steady.traces[m.n])
		}
	}

	applied := map[int]int{}
	for a, log := range w.applied {
		latest := map[string]trace{}
		for _, n := range log {
			applied[n]++
			m, t := w.messages[n], w.traces[n]
			switch previous := latest[t.sender]; {
			case applied[n] > 1 && w.parentRanAgain(m):
				add("repeated", "handler-ran-again", m)
			case applied[n] > 1:
				add("repeated", broken, m)
			case t.sender == "" || w.parentRanAgain(m) || t.err != nil:
			case t.order > previous.order:
				latest[t.sender] = t
			case t.node != previous.node:
				add("reordered", "sender-moved", m)
			default:
				add("reordered", broken, m)
			}
		}

		if !slices.Equal(log, w.final[a]) {
			m := w.findInterrupted(a)
			cause := w.backlogOrBroken(steady, m)
			if kind := w.kinds[a.typ]; kind == "drop" || (kind == "default" && w.hasOnStart(a.typ)) {
				cause = "policy"
			}
			add("lost-state", cause, m)
		}
	}

	for _, m := range w.messages {
		t := w.traces[m.n]
		switch {
		case t.order == 0 || (m.parent != nil && w.traces[m.parent.n].handlerErr != nil): // only the parent counts
		case m.how == "publish":
			for _, s := range w.members {
				listens := t.sent > s.from+time.Second && (s.until == 0 || t.sent < s.until-time.Second)
				if listens && s.received[m.n] == 0 {
					add("lost-publication", "at-most-once", m)
				} else if s.received[m.n] > w.traces[m.parent.n].starts {
					add("repeated", broken, m)
				}
			}
		case t.err != nil:
			add("failed-"+m.how, w.findCause(steady, m), m)
		case m.isGroup():
			if t.starts > 1 {
				add("repeated-step", broken, m)
			}
			for _, child := range m.children {
				if applied[child.n] == 0 {
					add("incomplete-"+m.how, broken, m)
				}
			}
		case t.effects > applied[m.n]:
			add("repeated-effect", broken, m)
		case t.effects < applied[m.n] && m.effect > 0:
			add("lost-effect", w.backlogOrBroken(steady, m), m)
		case applied[m.n] > 0 || m.later:
		case m.how == "timer":
			add("lost-timer", w.findCause(steady, m), m)
		default:
			add("lost-"+m.how, w.findCause(steady, m), m)
		}
	}

	for range w.forgotten {
		add("not-remembered", broken, nil)
	}
	if w.overlaps.Load() > 0 || (w.has["daemon"] && int(w.fed.Load()) < len(w.sessions)) {
		add("daemon", broken, nil)
	}
	return counts
}

// findCause returns the documented exception that covers a failed or lost message.
func (w *world) findCause(steady *world, m *message) string {
	switch t := w.traces[m.n]; {
	case m.how == "timer" && !w.rearms(m.to.typ) && !w.transfersTimers(m.to.typ):
		return "timers-stay"
	case w.kinds[m.to.typ] == "drop" && t.starts == 0 && (t.err == nil || sharding.CodeOf(t.err) == sharding.Dropped):
		return "policy"
	case m.later && !m.withID && sharding.CodeOf(t.err) == sharding.Lost:
		return "deferred"
	case m.how == "tell" && t.starts == 0 && t.err == nil && w.hasExited(t.node):
		return "sender-exited"
	}
	return w.backlogOrBroken(steady, m)
}

// backlogOrBroken excuses a message if it took longer than promisedTime even without the change. In-memory types that
// transfer their states are promised to survive a backlog, so only the time of the handler counts for their tells.
func (w *world) backlogOrBroken(steady *world, m *message) string {
	if m == nil {
		return broken
	}
	t := steady.traces[m.n]
	if w.transfersState(m.to.typ) && m.how == "tell" {
		t.sent = t.started
	}
	if max(t.finished, t.returned)-t.sent > promisedTime {
		return "backlog"
	}
	return broken
}

func (w *world) findInterrupted(a address) *message {
	for _, m := range w.messages {
		if m.to == a && w.traces[m.n].handlerErr != nil {
			return m
		}
	}
	return nil
}

func (w *world) parentRanAgain(m *message) bool {
	return m.parent != nil && !m.parent.isGroup() && w.traces[m.parent.n].starts > 1
}

func (w *world) hasExited(node string) bool {
	return slices.ContainsFunc(w.members, func(m *member) bool { return string(m.Self().ID) == node && m.until > 0 })
}

func (m *message) nestedAsk() *message {
	for _, child := range m.children {
		if child.how == "ask" {
			return child
		}
	}
	return nil
}

func (t trace) String() string {
	return fmt.Sprintf("from %s on %s at %.3f, ran %.3f-%.3f (%dx, %v), error %v", t.sender, t.node, t.sent.Seconds(),
		t.started.Seconds(), t.finished.Seconds(), t.starts, t.handlerErr, t.err)
}
