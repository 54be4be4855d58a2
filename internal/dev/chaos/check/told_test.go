package check_test

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/problems"
)

func TestToldFindsMissingAndFalseReports(t *testing.T) {
	heard := func(kind problems.Kind, from, to int) check.Heard {
		began := time.Duration(from) * time.Second
		return check.Heard{Problem: problems.New(kind, "node-1", "something"), Began: began, From: began, To: time.Duration(to) * time.Second}
	}
	all := []check.Heard{heard(problems.NodeGone, 12, 15), heard(problems.NodeStarved, 22, 23), heard(problems.StoreAway, 45, 46), heard(problems.ClockWrong, 65, 66)}
	late := heard(problems.ClockWrong, 65, 75)
	late.From = 75 * time.Second // a node told of it that could not be asked before
	all = append(all, late)
	cause := func(from int, kinds ...problems.Kind) check.Cause {
		return check.Cause{Name: "fault", From: time.Duration(from) * time.Second, To: time.Duration(from+9) * time.Second, Kinds: kinds, Within: 5 * time.Second}
	}
	with := func(c check.Cause, change func(*check.Cause)) check.Cause {
		change(&c)
		return c
	}
	for name, c := range map[string]struct {
		cause check.Cause
		found int
		after time.Duration
	}{
		"a named fault": {cause(10, problems.NodeSilent, problems.NodeGone), 0, 2 * time.Second},
		"a fault of which another problem is named":                    {cause(40, problems.NodeGone), 2, 0},
		"a fault of which nothing is named":                            {cause(30, problems.NodeGone), 1, 0},
		"a fault that is named late":                                   {cause(6, problems.NodeGone), 1, 6 * time.Second},
		"a fault that is named in other words":                         {with(cause(10, problems.NodeGone), func(c *check.Cause) { c.Says = "died" }), 1, 0},
		"a fault with another remedy":                                  {with(cause(10, problems.NodeGone), func(c *check.Cause) { c.Do = "^holdfast drain" }), 1, 0},
		"a fault that brings another problem":                          {with(cause(10, problems.NodeGone), func(c *check.Cause) { c.To, c.Brings = 50*time.Second, []problems.Kind{problems.StoreAway} }), 0, 2 * time.Second},
		"an update during which nothing is named, but a busy machine":  {cause(20), 0, 0},
		"an update during which something is named":                    {cause(40), 1, 0},
		"an update on a busy machine that loses answers":               {with(cause(40), func(c *check.Cause) { c.Busy = true }), 0, 0},
		"an update on a busy machine that sets no clock":               {with(cause(60), func(c *check.Cause) { c.Busy = true }), 1, 0},
		"an update in which an older problem is told":                  {cause(70), 0, 0},
		"an update that begins while a problem of the fault before is": {cause(14), 0, 0},
	} {
		how, found := check.Told(all, c.cause)
		if len(found) != c.found || how[0].After != c.after {
			t.Errorf("%s: got %v, %+v, want %d violations after %v", name, found, how[0], c.found, c.after)
		}
	}
}
