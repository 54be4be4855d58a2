//go:build pairs

package pairs

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/wait"
)

var (
	sizes    = flag.String("nodes", "2,3,5", "sizes of the cluster")
	offsets  = flag.String("offsets", "0.2s,3s,10s", "when the second event starts; \"random\" is a time within 40 s")
	singles  = flag.Bool("singles", false, "run each event alone instead of the pairs")
	match    = flag.String("match", "", "run only the cells whose names match this regular expression")
	sample   = flag.Int("sample", 300, "run this many cells; 0 means all")
	only     = flag.String("cell", "", "run only these cells, separated by commas")
	logLevel = flag.String("log", "", "print the events, and the logs of the nodes from this level: error, warn, info or debug")
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

const (
	warmUp      = 8 * time.Second
	statusEvery = 3 * time.Second
	giveUpAfter = 6 * time.Minute
	maxPlaces   = 20 // the kit's limit
)

// A cell is a pair of events in a cluster of a given size.
type cell struct {
	nodes         int
	first, second event
	offset        time.Duration
	seed          uint64
}

func (c cell) String() string {
	return fmt.Sprintf("%d/%s/%s/%v/%d", c.nodes, c.first.name, c.second.name, c.offset, c.seed)
}

// places returns the number of addresses that the cell needs.
func (c cell) places() int {
	size := c.nodes
	if c.first.name == "scale-out" || c.second.name == "scale-out" {
		size += 2
	}
	return min(c.nodes+c.first.spares(size)+c.second.spares(size), maxPlaces)
}

func parseCell(t *testing.T, name string) cell {
	parts := strings.Split(name, "/")
	if len(parts) != 5 {
		t.Fatalf("%q is not NODES/FIRST/SECOND/OFFSET/SEED", name)
	}
	named := func(name string) event {
		for _, e := range append(slices.Clone(events), nothing) {
			if e.name == name {
				return e
			}
		}
		t.Fatalf("there is no event %q", name)
		return nothing
	}

	nodes, errNodes := strconv.Atoi(parts[0])
	offset, errOffset := time.ParseDuration(parts[3])
	seed, errSeed := strconv.ParseUint(parts[4], 10, 32)
	if errNodes != nil || errOffset != nil || errSeed != nil {
		t.Fatalf("%q is not NODES/FIRST/SECOND/OFFSET/SEED", name)
	}
	return cell{nodes, named(parts[1]), named(parts[2]), offset, seed}
}

// selectCells returns the cells that the flags select.
func selectCells(t *testing.T) (cells []cell) {
	if *only != "" {
		for name := range strings.SplitSeq(*only, ",") {
			cells = append(cells, parseCell(t, name))
		}
		return cells
	}

	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("SEED must be a number: %v", err)
	}

	seconds, starts := events, strings.Split(*offsets, ",")
	if *singles {
		seconds, starts = []event{nothing}, []string{"0s"}
	}
	wanted := regexp.MustCompile(*match)
	for size := range strings.SplitSeq(*sizes, ",") {
		for _, a := range events {
			for _, b := range seconds {
				for _, offset := range starts {
					h := fnv.New32a()
					_, _ = fmt.Fprint(h, size, a.name, b.name, offset, seed)
					if offset == "random" {
						offset = fmt.Sprint(h.Sum32()/1000%400*100, "ms")
					}
					if c := parseCell(t, fmt.Sprintf("%s/%s/%s/%s/%d", size, a.name, b.name, offset, 1+h.Sum32()%999)); wanted.MatchString(c.String()) {
						cells = append(cells, c)
					}
				}
			}
		}
	}

	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(cells), func(i, j int) { cells[i], cells[j] = cells[j], cells[i] })
	if *sample > 0 {
		cells = cells[:min(*sample, len(cells))]
	}
	return cells
}

func TestPairsOfEvents(t *testing.T) {
	cells := selectCells(t)
	if len(cells) == 0 {
		t.Fatal("no cell matches the flags")
	}

	counts, affected := map[string]int{}, 0
	for _, c := range cells {
		var res result
		if !t.Run(c.String(), func(t *testing.T) { res = runCell(t, c) }) {
			res.Bad = append(res.Bad, "kit") // the kit has printed the cause
		}
		if len(res.Bad) == 0 {
			continue
		}

		affected++
		for _, class := range res.Bad {
			counts[class]++
		}
		if slices.ContainsFunc(res.Bad, func(class string) bool { return c.fails(class, &res) }) {
			t.Errorf("%v: got %+v\nto repeat it: go test -tags pairs -v ./internal/dev/nodetest/pairs -log info -cell %[1]v", c, res)
		} else {
			t.Logf("%v: %s; avoidable stalls: %v", c, strings.Join(res.Bad, ", "), res.Excess)
		}
	}
	t.Logf("%d of %d cells are affected: %v", affected, len(cells), counts)
}

func runCell(t *testing.T, c cell) (res result) {
	var s *service
	setup := func(ctx context.Context, env *holdfasttest.Env) error {
		rec := &record{work: map[[2]string]*work{}}
		rec.begin(time.Minute) // play sets the exact time
		s = newService(newPlatform(ctx, c, rec), rec)
		env.Config.Entities, env.Config.Configure = s.entities, s.p.configure
		return nil
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Seed: c.seed, Nodes: c.places(), Setup: setup}, func(kit *holdfasttest.Cluster) {
		s.p.retireSpares(kit)
		res = play(c, s)
	})
	return res
}

// play injects the events under traffic, and waits for the recovery.
func play(c cell, s *service) result {
	p, rec := s.p, s.rec
	var background, clients, faults sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	traffic, stopTraffic := context.WithCancel(ctx)
	defer stopTraffic()

	rec.begin(warmUp)
	background.Go(func() { p.run(ctx) })
	clients.Go(func() { s.traffic(traffic) })
	time.Sleep(warmUp)
	background.Go(func() {
		for wait.Sleep(ctx, statusEvery) {
			if n := p.entry(); n != nil {
				rec.status(n.Problems(ctx))
			}
		}
	})

	inject := func(e event) {
		rec.note("EVENT %s", e.name)
		faults.Go(func() { e.run(p) })
	}
	inject(c.first)
	time.Sleep(c.offset)
	inject(c.second)
	faults.Wait()
	finished := time.Now()
	rec.note("both events are over")

	// The cluster must stay whole for long enough that a member without a session would have exited.
	await := func(steady time.Duration, ok func() bool) time.Time {
		since := time.Now()
		for time.Since(since) < steady && rec.elapsed() < giveUpAfter {
			time.Sleep(time.Second)
			if !ok() {
				since = time.Now()
			}
		}
		return since
	}
	settled := await(10*time.Second, func() bool { return p.settled() && !rec.behind(slack) })
	stopTraffic()
	clients.Wait()
	await(time.Second, func() bool { return !rec.behind(-time.Hour) })

	if rec.elapsed() >= giveUpAfter {
		rec.update(func(res *result) { res.Never = true })
		return rec.judge(finished, settled)
	}
	s.audit()
	await(time.Second, func() bool { return rec.statusIsWell() || time.Since(settled) > staleAfter+2*statusEvery })
	return rec.judge(finished, settled)
}
