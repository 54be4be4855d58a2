package protocol_test

import (
	"cmp"
	"flag"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/sim/protocol"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

var (
	seed      = flag.Uint64("seed", 0, "run only the history of this seed, and show it")
	histories = flag.Int("histories", envInt("HOLDFAST_PROTOCOL_HISTORIES", 40), "number of histories")
	withRoles = flag.Int("role-histories", envInt("HOLDFAST_PROTOCOL_ROLE_HISTORIES", 8), "number of histories with roles")
	withMax   = flag.Int("voter-histories", envInt("HOLDFAST_PROTOCOL_VOTER_HISTORIES", 4), "number of histories with MaxVoters")
	first     = flag.Uint64("first", uint64(envInt("HOLDFAST_FIRST_SEED", 1)), "seed of the first history")
	mutations = flag.String("mutations", cmp.Or(os.Getenv("HOLDFAST_PROTOCOL_MUTATIONS"), quickMutations), "plant the bugs whose names match this pattern")
	hunt      = flag.Int("hunt", 2000, "histories within which a planted bug must be found")
	most      = flag.Int("most", 20, "stop after that many histories with violations")
	today     = flag.Bool("today", false, "with -seed: play scripts by the rules of the present release")
	trace     = flag.Bool("trace", false, "with -seed: show every event, too")
)

// quickMutations are found by one of the first histories.
const quickMutations = "^(no session check|renewal acknowledged without quorum|no wait of a new leader|no claim|no fence|long silence counts as death)$"

func envInt(name string, def int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return def
}

// logTo returns a function that logs the lines of a history.
func logTo(t *testing.T) func(line string) {
	t.Helper()
	return func(line string) { t.Log(line) }
}

// each runs f for seeds from..from+n on all processors until it returns false.
func each(from uint64, n int, f func(seed uint64) bool) {
	// A history lives on a few megabytes: collecting them more seldom is a third faster.
	defer debug.SetGCPercent(debug.SetGCPercent(2000))
	var next atomic.Uint64
	var stop atomic.Bool
	next.Store(from)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				s := next.Add(1) - 1
				if s >= from+uint64(n) {
					return
				}
				if !f(s) {
					stop.Store(true)
				}
			}
		})
	}
	wg.Wait()
}

func TestProtocolInvariants(t *testing.T) { checkInvariants(t, *histories, protocol.Options{}) }

func TestInvariantsWithRoles(t *testing.T) {
	checkInvariants(t, *withRoles, protocol.Options{Roles: true})
}

func TestInvariantsWithMaxVoters(t *testing.T) {
	checkInvariants(t, *withMax, protocol.Options{MaxVoters: true})
}

func checkInvariants(t *testing.T, n int, o protocol.Options) {
	slowtest.Skip(t)
	if *seed != 0 {
		o.Seed = *seed
		o.Timeline = logTo(t)
		if *trace {
			o.Trace = logTo(t)
		}
		r := protocol.Run(o)
		t.Logf("digest %016x, %s", r.Digest, r.Stats)
		for _, v := range r.Violations {
			t.Error(v)
		}
		return
	}

	began := time.Now()
	var mu sync.Mutex
	var total protocol.Stats
	bad := 0
	each(*first, n, func(s uint64) bool {
		r := protocol.Run(protocol.Options{Seed: s, Roles: o.Roles, MaxVoters: o.MaxVoters})
		mu.Lock()
		defer mu.Unlock()
		total.Add(r.Stats)
		if total.Histories%10_000 == 0 {
			t.Logf("%d histories, %d with violations, %v", total.Histories, bad, time.Since(began).Round(time.Second))
		}
		if len(r.Violations) > 0 {
			bad++
			t.Errorf("seed %d: %v\n\treplay: go test ./internal/dev/sim/protocol -run %s -v -seed %d", s, r.Violations[0], t.Name(), s)
		}
		if (r.Stats.Virtual < protocol.AtLeast && len(r.Violations) == 0) || (r.Stats.Faults < protocol.LeastFaults && len(r.Violations) == 0) {
			t.Errorf("seed %d: got %v with %d faults, want at least %v with %d", s, r.Stats.Virtual, r.Stats.Faults, protocol.AtLeast, protocol.LeastFaults)
		}
		return bad < *most
	})
	t.Logf("%s; %d without a store, %d changes of the voter rule, %d kept states; %v of real time", total, total.Storeless, total.RuleChanges, total.Kept, time.Since(began).Round(time.Millisecond))
}

func TestPlantedBugsAreFound(t *testing.T) {
	slowtest.Skip(t)
	pattern, err := regexp.Compile(*mutations)
	if err != nil {
		t.Fatal(err)
	}

	planted := 0
	for _, m := range protocol.Mutations() {
		if !pattern.MatchString(m.Name) {
			continue
		}
		planted++
		t.Run(m.Name, func(t *testing.T) {
			if *seed != 0 && *mutations == quickMutations {
				t.Skip("-seed without -mutations selects a history without bugs")
			}
			if *seed != 0 {
				protocol.Run(protocol.Options{Seed: *seed, Bugs: m.Bugs, Script: m.Script, Timeline: logTo(t)})
				return
			}

			if *mutations == quickMutations && planted > 2 {
				slowtest.Long(t)
			}

			began := time.Now()
			var mu sync.Mutex
			var by string
			var found uint64
			each(1, *hunt, func(s uint64) bool {
				r := protocol.Run(protocol.Options{Seed: s, Bugs: m.Bugs, Script: m.Script})
				mu.Lock()
				defer mu.Unlock()
				if len(r.Violations) > 0 && (found == 0 || s < found) {
					found, by = s, r.Violations[0].String()
				}
				return found == 0
			})
			if found == 0 {
				t.Errorf("not found in %d histories", *hunt)
				return
			}
			t.Logf("%-40s seed %3d (%v): %s", m.Name, found, time.Since(began).Round(time.Millisecond), by)
		})
	}

	for _, m := range mistakes {
		if pattern.MatchString(m.name) {
			planted++
			t.Run(m.name, m.mustBeFound)
		}
	}

	if planted == 0 {
		t.Errorf("no planted bug has a name like %q", *mutations)
	}
}

func TestScriptsEndInTime(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(5)
	for _, sc := range protocol.Scripts() {
		t.Run(sc.Name, func(t *testing.T) {
			sample.Select(t)
			if *seed != 0 {
				o := protocol.Options{Seed: *seed, Script: sc.Name, Timeline: logTo(t)}
				if *today {
					o.Bugs = sc.Today
				}
				protocol.Run(o)
				return
			}

			var mu sync.Mutex
			var total protocol.Stats
			bad, failsToday := 0, 0
			each(*first, max(10, *histories/10), func(s uint64) bool {
				r := protocol.Run(protocol.Options{Seed: s, Script: sc.Name})
				var now protocol.Report
				if sc.Today != (protocol.Bugs{}) {
					now = protocol.Run(protocol.Options{Seed: s, Script: sc.Name, Bugs: sc.Today})
				}

				mu.Lock()
				defer mu.Unlock()
				total.Add(r.Stats)
				if len(now.Violations) > 0 {
					if failsToday == 0 {
						t.Logf("today, seed %d: %s", s, now.Violations[0])
					}
					failsToday++
				}

				if len(r.Violations) > 0 {
					bad++
					t.Errorf("seed %d: %v", s, r.Violations[0])
				}
				return bad < *most
			})
			if failsToday == 0 && sc.Today != (protocol.Bugs{}) {
				t.Error("the present rules come through, too: the script shows nothing")
			}
			t.Logf("%d of %d fail, by the rules of the present release %d; slowest recovery %v, %d starts, %d generations, %d after a lease",
				bad, total.Histories, failsToday, total.SlowestHeal, total.Starts, total.Generations, total.Lapsed)
		})
	}
}

// With this seed, the cluster starts to serve calls while only two of its three members vote.
func TestScriptWaitsForVoters(t *testing.T) {
	if r := protocol.Run(protocol.Options{Seed: 20104, Script: protocol.RefusedInTurn}); len(r.Violations) > 0 {
		t.Error(r.Violations[0])
	}
}

func TestSeedReplaysByteForByte(t *testing.T) {
	slowtest.Skip(t)
	from, n := *first, uint64(5)
	if *seed != 0 {
		from, n = *seed, 1
	}

	for s := from; s < from+n; s++ {
		var lines [2][]string
		var digest [2]uint64
		for i := range lines {
			r := protocol.Run(protocol.Options{Seed: s, Trace: func(line string) { lines[i] = append(lines[i], line) }})
			digest[i] = r.Digest
		}
		if digest[0] != digest[1] || !slices.Equal(lines[0], lines[1]) {
			t.Errorf("seed %d: two runs differ: digests %016x and %016x, %d and %d lines", s, digest[0], digest[1], len(lines[0]), len(lines[1]))
		}
		if quiet := protocol.Run(protocol.Options{Seed: s}); quiet.Digest != digest[0] {
			t.Errorf("seed %d: got digest %016x without a trace, want %016x", s, quiet.Digest, digest[0])
		}
		if other := protocol.Run(protocol.Options{Seed: s + 1000}); other.Digest == digest[0] {
			t.Errorf("seeds %d and %d have the same digest", s, s+1000)
		}
	}
}
