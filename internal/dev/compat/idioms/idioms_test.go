package idioms

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// An idiom is a function with its outcome. The boxes x and y start with 10 and 8, and all others with 0. The
// methods live, withID and record of a run have an effect only in the explicit variant.
type idiom struct {
	name, places string
	// byDefault lists the places in which the idiom must be right without stating its intent.
	byDefault string
	want      counts
	f         func(*run)
}

const (
	steps  = "step reminder"
	others = "reaction handler route"
	all    = steps + " " + others
)

// undetectable sends the same command as "counter", so the strict mode cannot report it.
const undetectable = "lease-renewal"

var idioms = []idiom{
	{"check-act-mark", all, "", counts{"mail": 2, "a": 1, "b": 1}, func(x *run) {
		for _, id := range []string{"a", "b"} {
			if x.live().get(id).N == 0 {
				mailAndMark(x, id)
			}
		}
	}},
	{"check-all-then-act", others, "", counts{"mail": 2, "a": 1, "b": 1}, func(x *run) {
		for i, b := range []box{x.live().get("a"), x.live().get("b")} {
			if b.N == 0 {
				mailAndMark(x, "ab"[i:i+1])
			}
		}
	}},
	{"store-external-result", all, "", counts{"label": 1, "a": 1, "b": 1}, func(x *run) {
		if x.live().get("a").N == 0 {
			x.send("set", "a", x.record("label", func(x *run) int { return x.external("label") }))
		}
		x.send("add", "b", 1)
	}},
	{"random-receiver", all, "", counts{"draw": 1, "b": 1}, func(x *run) {
		i := x.record("draw", func(x *run) int { return x.external("draw") % 2 })
		x.send("add", "ab"[i:i+1], 1)
	}},
	{"two-deposits", all, all, counts{"a": 15}, func(x *run) { x.withID("1").send("add", "a", 10); x.send("add", "a", 5) }},
	{"deposit-then-freeze", steps, steps, counts{"a": 10, "held": 1}, func(x *run) { x.withID("1").send("add", "a", 10); x.send("lock", "a", 0) }},
	{"counter", steps, steps, counts{"a": 1}, func(x *run) { x.send("add", "a", 1) }},
	{"claim-next", all, all, counts{"x": 9, "a": 9}, func(x *run) { x.send("set", "a", x.send("add", "x", -1)) }},
	{"claim-and-put-back", steps, "", counts{"x": 9, "a": 1}, compensated("add", 1)},
	{"reset-then-add", steps, steps, counts{"a": 3}, func(x *run) {
		x.withID("reset").send("set", "a", 0)
		x.withID("1").send("add", "a", 1)
		x.send("add", "a", 2)
	}},
	{"opposite-rows-one-fails", steps, steps, counts{}, func(x *run) {
		x.withID("1").send("flaky", "a", -10)
		x.withID("2").cleanUp("add", "a", 10)
	}},
	{"lock", all, "", counts{}, locked("lock", func(*run) {})},
	{"lock-work-unlock", steps, "", counts{"a": 1}, locked("lock", func(x *run) { x.withID("work").send("add", "a", 1) })},
	{"lock-with-fencing-token", steps, "", counts{}, locked("fence", func(*run) {})},
	{"lease-renewal", steps, "", counts{"a": 30}, func(x *run) {
		if x.number > 1 { // the lease has expired during the backoff
			x.interfere("set", "a", 0)
		}
		x.live().send("set", "a", 30)
	}},
	{"charge-refund", steps, "", counts{"x": 105, "a": 5}, func(x *run) {
		if x.number == 1 {
			x.interfere("add", "x", 100)
		}
		compensated("add", 5)(x)
	}},
	{"charge-refund-with-history", "step", "", counts{"x": 5, "a": 5}, compensated("book", 5)},
	{"fullest-warehouse", all, others, counts{"x": 5}, func(x *run) {
		i := x.record("warehouse", func(x *run) int { return min(1, max(0, x.get("y").N-x.get("x").N)) })
		x.send("add", "xy"[i:i+1], -5)
	}},
	{"first-warehouse-with-stock", others, others, counts{"x": 2}, func(x *run) {
		i := x.record("warehouse", func(x *run) int {
			if x.get("x").N < 8 && x.get("y").N >= 8 {
				return 1
			}
			return 0
		})
		x.send("add", "xy"[i:i+1], -8)
	}},
	{"sweep", others, others, counts{"x": 0, "a": 10}, func(x *run) { n := stock(x); x.send("add", "x", -n); x.send("add", "a", n) }},
	{"sweep-if-any-deposit-fails", others, others, counts{"x": 0, "a": 10}, sweepIfAny("flaky")},
	{"sweep-if-any-service-fails", "reaction step", "reaction", counts{"x": 0, "a": 10}, sweepIfAny("add")},
	{"check-funds-or-reject", others, others, counts{"x": 0, "a": 10}, func(x *run) {
		if stock(x) < 10 && x.err == nil {
			x.err = sharding.Reject("insufficient")
		}
		x.send("add", "x", -10)
		x.send("add", "a", 10)
	}},
	{"pay-in-pay-out", steps, steps, counts{"paid out": 10}, func(x *run) { x.withID("in").send("add", "a", 10); x.send("payout", "a", 10) }},
	{"checkpoint-equal-first-row", "step", "", counts{"a": 2, "b": 1}, rows("aba", 1)},
	{"checkpoint-equal-next-row", "step", "", counts{"a": 1, "b": 2}, rows("abb", 1)},
	{"checkpoint-distinct-rows", "step", "step", counts{"a": 1, "b": 1, "c": 1}, rows("abc", 1)},
	{"checkpoint-redoes-row", "step", "step", counts{"a": 1, "b": 1, "c": 1}, rows("abc", 0)},
}

func mailAndMark(x *run, id string) {
	x.record("mail "+id, func(x *run) int { return x.external("mail") })
	x.live().send("set", id, 1)
}

func stock(x *run) int { return x.record("stock", func(x *run) int { return x.get("x").N }) }

func sweepIfAny(deposit string) func(*run) {
	return func(x *run) {
		if n := stock(x); n > 0 {
			x.send("add", "x", -n)
			x.send(deposit, "a", n)
		}
	}
}

func locked(method string, work func(*run)) func(*run) {
	return func(x *run) {
		x.live().send(method, "a", 0)
		defer x.live().cleanUp("unlock", "a", 0)
		if !x.live().get("a").Held {
			x.external("unlocked work")
		}
		work(x)
	}
}

// compensated takes an amount from x, and puts it back if the delivery to a fails. The explicit variant records
// the outcome of each round, because a live charge would be repeated after a crash.
func compensated(method string, amount int) func(*run) {
	return func(x *run) {
		for round := 0; x.err == nil; round++ {
			x.withID(fmt.Sprint("take ", round)).send(method, "x", -amount)
			var failure error
			delivered := x.record(fmt.Sprint("deliver ", round), func(x *run) int {
				x.send("flaky", "a", amount)
				if sharding.CodeOf(x.err) != sharding.Overloaded {
					return 1
				}
				failure, x.err = x.err, nil
				return 0
			})
			if delivered == 1 {
				return
			}
			x.withID(fmt.Sprint("put back ", round)).send(method, "x", amount)
			x.err = errors.Join(x.err, failure)
		}
	}
}

// rows pays each row, and then stores its index plus next as the checkpoint.
func rows(ids string, next int) func(*run) {
	return func(x *run) {
		for row, _ := workflow.LastCheckpoint[int](x.ctx); row < len(ids) && x.err == nil; row++ {
			x.withID(fmt.Sprint(row)).send("add", ids[row:row+1], 1)
			x.call(func() error { return workflow.Checkpoint(x.ctx, row+next) })
		}
	}
}

// forEach runs a test for each idiom in each of its places.
func forEach(t *testing.T, test func(t *testing.T, i idiom, place string)) {
	if testing.Short() { // release 5 has no package slowtest
		t.Skip("each idiom starts a cluster")
	}
	seen := 0
	for _, i := range idioms {
		for place := range strings.FieldsSeq(i.places) {
			t.Run(i.name+"/"+place, func(t *testing.T) {
				seen++
				if seen%11 != 1 && os.Getenv("HOLDFAST_TEST_FULL") == "" {
					t.Skip("not in the default sample; set HOLDFAST_TEST_FULL=1")
				}
				t.Parallel()
				test(t, i, place)
			})
		}
	}
}

// An idiom that states its intent is right after every fault, and the strict mode accepts it.
func TestExplicitIdioms(t *testing.T) {
	forEach(t, func(t *testing.T, i idiom, place string) {
		for _, c := range play(t, i, place, variant{explicit: true, strict: true}) {
			if c.wrong != "" || c.report != "" {
				t.Errorf("%s: %s %s", c.name, c.wrong, c.report)
			}
		}
	})
}

// Any other idiom is right, blocks its workflow, or is reported by the strict mode.
func TestPlainIdioms(t *testing.T) {
	forEach(t, func(t *testing.T, i idiom, place string) {
		strict := sync.OnceValue(func() []*cell { return play(t, i, place, variant{strict: true}) })
		for _, c := range play(t, i, place, variant{}) {
			if c.wrong != "" && strings.Contains(i.byDefault, place) {
				t.Errorf("%s: %s", c.name, c.wrong)
			}
			if c.wrong == "" || c.blocked || i.name == undetectable {
				continue
			}
			reported := false
			for _, s := range strict() {
				reported = reported || s.report != "" && (s.name == noFault || s.name == c.name)
			}
			if !reported {
				t.Errorf("%s: %s, and the strict mode has reported nothing", c.name, c.wrong)
			}
		}
	})
}

// TestWriteResults writes what is wrong with each cell, for the comparison of releases.
func TestWriteResults(t *testing.T) {
	path := os.Getenv("HOLDFAST_IDIOM_RESULTS")
	if path == "" {
		t.Skip("package compat runs this test")
	}
	var mu sync.Mutex
	results := map[string]string{}
	t.Cleanup(func() {
		text, err := json.Marshal(results)
		if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
			t.Error(err)
		}
	})
	forEach(t, func(t *testing.T, i idiom, place string) {
		cells := play(t, i, place, variant{})
		mu.Lock()
		defer mu.Unlock()
		for _, c := range cells {
			results[i.name+"/"+place+"/"+c.name] = c.wrong
		}
	})
}
