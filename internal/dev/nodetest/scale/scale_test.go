//go:build scale

package scale

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

var (
	nodeCount   = flag.Int("nodes", 20, "number of nodes, at least 5")
	typeCount   = flag.Int("types", 1, "number of durable entity types")
	shardCount  = flag.Int("shards", 1000, "shards of each type")
	reminders   = flag.Int("reminders", 0, "how many of the types have reminders")
	reactions   = flag.Int("reactions", 0, "how many of the types have a reaction")
	eventList   = flag.String("events", "form,idle,crash,zone,refill,double,halve,update", "events in order; also crash3, leader, busy and blackout")
	startSpread = flag.Duration("spread", 15*time.Second, "time over which the new nodes of an event start")
	zones       = flag.Int("zones", 3, "number of zones")
	throttle    = flag.Bool("throttle", true, "whether the ECS API has its rate limit")
	callRate    = flag.Int("rate", 100, "commands per second in the whole cluster")
	settleLimit = flag.Duration("limit", 3*time.Minute, "virtual time after which an event fails")
	seed        = flag.Uint64("seed", 1, "seed of the events")
	outFile     = flag.String("out", "", "file to which all counts are appended, one line of JSON for each event")
	profileDir  = flag.String("profiles", "", "directory for the processor profile of each event")
)

// result is the cost of one event.
type result struct {
	Event                string
	Nodes, Types, Shards int
	// Seconds is the time until the last change of the table. The counts cover the longer time Measured.
	Seconds, Measured float64
	// Disturbed is the time until the last failed or slow call has returned.
	Disturbed, SlowestCall float64
	// Needed is the smallest possible number of assignments.
	Needed float64
	// BusiestCPU is the processor time of the node BusiestID, which is normally a leader.
	BusiestCPU, MedianCPU, TotalCPU float64
	BusiestID                       string
	// The remaining fields describe the cluster after the event. Lanes are counted at both ends.
	TableBytes, LeaderLanes, MedianLanes int
	Generation, Term, RaftIndex          uint64
	Counts                               map[string]count
}

// sum adds up the counts whose names have a prefix.
func (r *result) sum(prefix string) (n int) {
	for name, c := range r.Counts {
		if strings.HasPrefix(name, prefix) {
			n += c.N
		}
	}
	return n
}

func (r *result) String() string {
	return fmt.Sprintf("%-7s %5.1f s | calls: %d of %d failed, slowest %.2f s, disturbed %.1f s | "+
		"assignments: %d (needed %.0f) | requests: %d (barriers %d, pushes %d) | "+
		"store: %d other writes | ECS: %d (throttled %d) | processor: busiest %.2f s, median %.2f s, simulation %.0f s",
		r.Event, r.Seconds, r.sum("call failed"), r.sum("call sent"), r.SlowestCall, r.Disturbed, r.sum("table assignment"), r.Needed,
		r.sum("net")-r.sum("net call"), r.sum("net barrier"), r.sum("net cluster/push"), r.sum("store write"),
		r.sum("ecs request"), r.sum("ecs throttled"), r.BusiestCPU, r.MedianCPU, r.TotalCPU)
}

func TestScale(t *testing.T) {
	if *nodeCount < 5 {
		t.Fatalf("-nodes must be at least 5; got %d", *nodeCount)
	}
	profiler := newProfiler(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer time.Sleep(time.Minute) // lets the remaining goroutines exit
		defer w.rig.Close()

		for event := range strings.SplitSeq(*eventList, ",") {
			if events[event] == nil {
				t.Fatalf("there is no event %q", event)
			}
			r := result{Event: event, Nodes: *nodeCount, Types: *typeCount, Shards: *shardCount}
			var err error
			profile := profiler.record(func() { err = w.run(&r) })
			err = errors.Join(err, w.describe(&r), r.addProfile(profile), r.save(profile))
			t.Log(&r)
			if err != nil {
				t.Fatal(err)
			}
			r.checkLimits(t)
			w.resetNetwork()
		}
	})
}

// run executes an event under load, and records its counts.
func (w *world) run(r *result) (err error) {
	w.take()
	began := time.Now()
	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	if r.Event != "idle" {
		callers.Go(func() { w.sendCalls(ctx) })
	}

	r.Needed = events[r.Event](w) * float64(r.Types*r.Shards)
	if r.Needed > 0 {
		err = w.settle()
	}
	cancel()
	callers.Wait()

	r.Seconds, r.Measured = max(0, w.lastChange().Sub(began).Seconds()), time.Since(began).Seconds()
	r.Disturbed = max(0, w.disturbedAt.Sub(began).Seconds())
	r.Counts, r.SlowestCall, w.slowest = w.take(), w.slowest.Seconds(), 0
	return err
}

// describe records the state of the cluster.
func (w *world) describe(r *result) error {
	leader := w.leader()
	if leader == nil {
		return errors.New("the cluster has no leader")
	}
	var size tableSize
	leader.Cluster().Observe(&size)
	view, stats := leader.Cluster().View(), leader.Cluster().Stats()
	r.TableBytes, r.Generation, r.Term, r.RaftIndex = size.bytes, view.Generation, stats.Term, stats.LastIndex

	w.stateMu.Lock()
	defer w.stateMu.Unlock()
	isMember, lanes := map[member.NodeID]bool{}, map[member.NodeID]int{}
	for _, m := range view.Members {
		isMember[m.ID] = true
	}
	for l := range w.lanes {
		if isMember[l.from] && isMember[l.to] {
			lanes[l.from]++
			lanes[l.to]++
		} else {
			delete(w.lanes, l)
		}
	}
	r.LeaderLanes, r.MedianLanes = lanes[leader.ID], median(lanes, len(view.Members))
	return nil
}

// median returns the median of at least n values. Missing values count as zero.
func median[K comparable, V int | float64](values map[K]V, n int) V {
	all := slices.AppendSeq(make([]V, max(0, n-len(values))), maps.Values(values))
	slices.Sort(all)
	return all[len(all)/2]
}

func (r *result) addProfile(profile []byte) error {
	byNode, err := secondsByLabel(profile)
	for id, seconds := range byNode {
		r.TotalCPU += seconds
		if id != "" && seconds > r.BusiestCPU {
			r.BusiestID, r.BusiestCPU = id, seconds
		}
	}
	delete(byNode, "")
	r.MedianCPU = median(byNode, r.Nodes)
	return err
}

func (r *result) save(profile []byte) error {
	if *profileDir != "" {
		name := fmt.Sprintf("%dx%d-%s.pprof", r.Nodes, r.Types, r.Event)
		if err := os.WriteFile(filepath.Join(*profileDir, name), profile, 0o600); err != nil {
			return err
		}
	}
	if *outFile == "" {
		return nil
	}
	f, err := os.OpenFile(*outFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(r), f.Close())
}
