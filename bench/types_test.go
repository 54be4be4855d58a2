package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// typesEnv holds a typesSpec as JSON in a node of BenchmarkManyTypes.
const typesEnv = "HOLDFAST_BENCH_TYPES"

type typesSpec struct {
	Targets []string
	Port    int
	Store   string
	Types   int
}

// typesStatus is a node's response to each line on its standard input.
type typesStatus struct {
	CPU    time.Duration
	Leader bool
	// Running counts the node's shards and Shards the cluster's shards, without the reactions.
	Running, Shards int
}

// idleTypes returns n durable types, reactions to three of them, and the total number of the types' shards. Every
// tenth type has reminders and 100 shards, and the others have the default of 1,000.
func idleTypes(n int) (entities []sharding.Entity, shards int) {
	for i := range n {
		typ := persistence.NewType(fmt.Sprint("type-", i), func(sum, n int) int { return sum + n })
		persistence.Handle(typ, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
		typ.Shards = 1000
		if i%10 == 0 {
			typ.Shards = 100
			persistence.Remind(typ, func(int) []persistence.Reminder { return nil },
				func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) { return nil, nil })
		}
		entities, shards = append(entities, typ), shards+typ.Shards
		if i < 3 {
			entities = append(entities, projection.React(fmt.Sprint("reaction-", i), typ, projection.FromNow(),
				func(context.Context, sharding.Router, projection.Envelope[int]) error { return nil }))
		}
	}
	return entities, shards
}

// runTypes runs a node until its standard input is closed. It skips the shutdown, which is not measured.
func runTypes(text string) error {
	var spec typesSpec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()

	store, err := sqlite.Open(ctx, sqlite.Config{Path: spec.Store})
	if err != nil {
		return err
	}
	entities, shards := idleTypes(spec.Types)
	node, err := startNode(ctx, spec.Targets, spec.Port, store, entities...)
	if err != nil {
		return err
	}

	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		cpu, err := processorTime()
		if err := errors.Join(node.Err(), err); err != nil {
			return err
		}
		status := typesStatus{CPU: cpu, Leader: node.View().Leader == node.Self().ID, Shards: shards}
		for name, stats := range node.Stats() {
			if strings.HasPrefix(name, "type-") {
				status.Running += stats.Running
			}
		}
		if err := json.NewEncoder(os.Stdout).Encode(status); err != nil {
			return err
		}
	}
	return nil
}

// typesNode is a process that executes runTypes.
type typesNode struct {
	*self

	management string
}

func (n typesNode) status(b *testing.B) (s typesStatus) {
	if _, err := fmt.Fprintln(n.in); err != nil {
		b.Fatal(err)
	}
	n.read(b, &s)
	return s
}

func (n typesNode) metrics(b *testing.B) string {
	req, err := http.NewRequestWithContext(within(b), http.MethodGet, "http://"+n.management+"/metrics", http.NoBody)
	if err != nil {
		b.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.Fatal(err)
	}
	return string(text)
}

type typesCluster []typesNode

func startTypes(b *testing.B, types int) (c typesCluster) {
	store := filepath.Join(b.TempDir(), "journal.db")
	ports, targets := freePorts(b, 3)
	for i, port := range ports {
		c = append(c, typesNode{startSelf(b, typesEnv, typesSpec{targets, port, store, types}), targets[i]})
	}
	return c
}

// awaitBalanced waits until all shards are running, and each node has at least 99% of its share.
func (c typesCluster) awaitBalanced(b *testing.B) {
	waittest.Until(b, "balanced shards", func() bool {
		pause(b.Context(), 250*time.Millisecond)
		running, shards := 0, 0
		for _, n := range c {
			s := n.status(b)
			if s.Running < s.Shards/len(c)*99/100 {
				return false
			}
			running, shards = running+s.Running, s.Shards
		}
		return running == shards
	})
}

// cpu returns the processor time that the nodes have used, in seconds.
func (c typesCluster) cpu(b *testing.B) (sum float64) {
	for _, n := range c {
		sum += n.status(b).CPU.Seconds()
	}
	return sum
}

var journalCount = regexp.MustCompile(`(?m)^holdfast_journal_operation_duration_seconds_count\{.*db_operation_name="([^"]+)".*\} (\S+)$`)

// operations counts the reactions' reads of the journal, and the nodes' other journal operations.
func (c typesCluster) operations(b *testing.B) (tails, others float64) {
	for _, n := range c {
		for _, match := range journalCount.FindAllStringSubmatch(n.metrics(b), -1) {
			count, err := strconv.ParseFloat(match[2], 64)
			switch {
			case err != nil:
				b.Fatal(err)
			case strings.HasPrefix(match[1], "tail"):
				tails += count
			default:
				others += count
			}
		}
	}

	if tails == 0 || others == 0 {
		b.Fatalf("the metrics report %v reads by reactions and %v other operations, want some of each", tails, others)
	}
	return tails, others
}

// BenchmarkManyTypes runs two idle clusters of three processes on SQLite, with 3 and with 100 types. Each has three
// reactions. It reports the processor time of the start and of an idle minute, for all nodes together. It then kills
// the leader, and counts the survivors' journal operations until five seconds after they have taken over.
//
// Targets: 100 idle types cost about as much as 3, and the reactions send at most 500 reads in a failover.
func BenchmarkManyTypes(b *testing.B) {
	const (
		warmUp = 15 * time.Second // until the nodes report loads
		idle   = 15 * time.Second
	)
	types := [...]int{3, 100}
	record := func(i int, value float64, unit string) { b.ReportMetric(value, fmt.Sprintf("%s@%d", unit, types[i])) }
	for b.Loop() {
		var clusters [len(types)]typesCluster
		for i, n := range types {
			clusters[i] = startTypes(b, n)
			clusters[i].awaitBalanced(b)
			record(i, clusters[i].cpu(b), "start-cpu-s")
		}

		pause(b.Context(), warmUp)
		var used [len(types)]float64
		for i, c := range clusters {
			used[i] = -c.cpu(b)
		}

		pause(b.Context(), idle)
		for i, c := range clusters {
			used[i] += c.cpu(b)
			record(i, used[i]/idle.Minutes(), "idle-cpu-s/min")
		}

		b.ReportMetric(used[1]/used[0], "idle-ratio")

		for i, c := range clusters {
			leader := slices.IndexFunc(c, func(n typesNode) bool { return n.status(b).Leader })
			if leader < 0 {
				b.Fatal("the idle cluster has no leader")
			}
			survivors := slices.Concat(c[:leader], c[leader+1:])
			tails, others := survivors.operations(b)
			c[leader].kill(b)
			survivors.awaitBalanced(b)
			pause(b.Context(), 5*time.Second)
			tailsAfter, othersAfter := survivors.operations(b)
			record(i, tailsAfter-tails, "failover-reaction-reads")
			record(i, othersAfter-others, "failover-other-ops")
			for _, n := range survivors {
				n.kill(b)
			}
		}
	}
	quiet(b)
}
