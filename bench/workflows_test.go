package bench

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// beat is the time between two steps of a workflow that is to be interrupted.
const beat = 50 * time.Millisecond

// newBeats are workflows that are always busy.
func newBeats() *workflow.Type[int, int] {
	return workflow.New("beats", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		for range n {
			if _, err := workflow.Step(ctx, w, "beat", func(context.Context) (int, error) { return 1, nil }); err != nil {
				return 0, err
			}
			if err := w.Sleep(ctx, beat); err != nil {
				return 0, err
			}
		}
		return n, nil
	})
}

// interrupted kills the process that runs n workflows, and returns how long each had no
// step, sorted.
func interrupted(tb testing.TB, n int) []time.Duration {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "journal.sqlite")
	store, err := sqlite.Open(within(tb), sqlite.Config{Path: path})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = store.Close() })
	ports, targets := freePorts(tb, 3)
	waits := []func() *process{
		spawn(tb, child{Targets: targets, Port: ports[1], Store: path, Workflows: true}),
		spawn(tb, child{Targets: targets, Port: ports[2], Store: path, Workflows: true}),
	}
	beats := newBeats()
	node, err := startNode(within(tb), targets, ports[0], store, beats)
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	victim := waits[0]()
	waits[1]()
	owners := settledOwners(tb, "http://"+node.ManagementAddr()+"/cluster/shards/beats")
	ctx := within(tb)
	var ids []string
	for i := 0; len(ids) < n; i++ {
		id := fmt.Sprint("w", i)
		if owners[sharding.ShardOf(id, len(owners))] != victim.Node {
			continue
		}
		if err := beats.Start(ctx, node, id, workflow.MaxSteps/2); err != nil {
			tb.Fatal(err)
		}
		ids = append(ids, id)
	}

	// beatAfter returns when a workflow began its first step after a time.
	beatAfter := func(id string, at time.Time) time.Time {
		for {
			s, err := beats.Status(ctx, node, id)
			if ctx.Err() != nil {
				tb.Fatalf("%s does not go on: %+v, %v", id, s, err)
			}
			for _, step := range s.Steps {
				if step.Began.After(at) {
					return step.Began
				}
			}
			time.Sleep(beat)
		}
	}
	begun := time.Now()
	for _, id := range ids {
		beatAfter(id, begun)
	}

	killed := time.Now()
	victim.kill(tb)
	gaps := make([]time.Duration, n)
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { gaps[i] = beatAfter(id, killed).Sub(killed) })
	}

	wg.Wait()
	slices.Sort(gaps)
	return gaps
}

// BenchmarkWorkflowRecovery: workflows whose process was killed are to go on within half a
// second, by the median.
func BenchmarkWorkflowRecovery(b *testing.B) {
	for b.Loop() {
		gaps := interrupted(b, 50)
		b.ReportMetric(gaps[len(gaps)/2].Seconds(), "s-median")
		b.ReportMetric(gaps[len(gaps)-1].Seconds(), "s-worst")
	}
	quiet(b)
}

// longWorkflow returns how long a workflow with so many steps takes to go on when a node
// loads it: all of them are read, and its function runs from the beginning.
func longWorkflow(tb testing.TB, steps int) time.Duration {
	tb.Helper()
	store, err := sqlite.Open(within(tb), sqlite.Config{Path: filepath.Join(tb.TempDir(), "journal.sqlite")})
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() { _ = store.Close() })
	word := workflow.Signal[int]("go")
	long := workflow.New("long", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		for range n {
			if _, err := workflow.Step(ctx, w, "step", func(context.Context) (string, error) { return "some result that is kept", nil }); err != nil {
				return 0, err
			}
		}
		return word.Receive(ctx, w, time.Hour)
	})
	ctx := within(tb)
	ports, targets := freePorts(tb, 1)
	first, err := startNode(ctx, targets, ports[0], store, long)
	if err != nil {
		tb.Fatal(err)
	}
	if err := long.Start(ctx, first, "x", steps); err != nil {
		tb.Fatal(err)
	}

	for {
		s, err := long.Status(ctx, first, "x")
		if err != nil {
			tb.Fatal(err)
		}
		if s.Stage == workflow.Waiting && s.Count == steps+1 {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}

	if err := first.Shutdown(ctx); err != nil {
		tb.Fatal(err)
	}
	second := single(tb, store, long)
	if _, err := long.Status(ctx, second, "another"); err == nil { // its shards are served
		tb.Fatal("there is another workflow")
	}

	began := time.Now()
	if err := word.Send(ctx, second, long, "x", 7); err != nil {
		tb.Fatal(err)
	}
	if got, err := long.Wait(ctx, second, "x"); got != 7 || err != nil {
		tb.Fatalf("got %d, %v, want 7", got, err)
	}
	return time.Since(began)
}

// BenchmarkLongWorkflow: 10,000 steps are to be loaded in less than a second.
func BenchmarkLongWorkflow(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(longWorkflow(b, workflow.MaxSteps-1).Seconds(), "s-loaded")
	}
	quiet(b)
}

// sleepers are what many sleeping workflows cost.
type sleepers struct {
	// bytes of heap that a node has for each, and late how late those woke that were due,
	// sorted.
	bytes float64
	late  []time.Duration
}

// sleep has a node serve n workflows that sleep, of which due wake up, 1,000 a second. The
// store has them before: n starts would take minutes.
func sleep(tb testing.TB, n, due int) (out sleepers) {
	tb.Helper()
	const typ, perSecond = "sleeper", 1000
	lead := 5*time.Second + time.Duration(n)*200*time.Microsecond // until the node knows them all
	store := memory.New()
	began := time.Now()
	wakes := func(i int) int64 {
		if i < due {
			return began.Add(lead + time.Duration(i)*time.Second/perSecond).UnixMilli()
		}
		return began.Add(10_000 * time.Hour).UnixMilli()
	}
	ctx := within(tb)
	add := func(a journal.Append) {
		if r := store.Append(ctx, []journal.Append{a}); r[0].Err != nil {
			tb.Fatal(r[0].Err)
		}
	}
	claim := func(s journal.Shard) journal.Token {
		token, err := store.Claim(ctx, s, 1, 1, "bench")
		if err != nil {
			tb.Fatal(err)
		}
		return token
	}
	tokens, index := make([]journal.Token, sharding.DefaultShards), make([][]journal.Event, sharding.DefaultShards)
	for i := range tokens {
		tokens[i] = claim(journal.Shard{Type: typ, Index: i})
	}

	for i := range n {
		id, at := fmt.Sprint("sleeper-", i), wakes(i)
		shard := sharding.ShardOf(id, len(tokens))
		add(journal.Append{
			Stream: journal.Stream{Shard: journal.Shard{Type: typ, Index: shard}, ID: id}, Token: tokens[shard],
			Events: []journal.Event{{Type: "wrote", Version: 1, Payload: fmt.Appendf(nil, `{"begun":{"t":%d,"in":{"j":%d},"key":"k%d"}}`, began.UnixMilli(), at, i)}, {Type: "wrote", Version: 1, Payload: fmt.Appendf(nil, `{"due":%d}`, at)}},
		})
		index[shard] = append(index[shard], journal.Event{Type: "set", Version: 1, Payload: append(binary.BigEndian.AppendUint64(nil, uint64(at)), id...)})
	}

	for i, events := range index {
		s := journal.Stream{Shard: journal.Shard{Type: typ + "#reminders", Index: i}, ID: fmt.Sprint("index-", i)}
		token, seq := claim(s.Shard), uint64(0)
		for part := range slices.Chunk(events, 100) {
			add(journal.Append{Stream: s, Token: token, Expected: seq, Events: part})
			seq += uint64(len(part))
		}
		index[i] = nil
	}

	var mu sync.Mutex
	ended := make(chan struct{})
	typed := workflow.New(typ, func(_ context.Context, _ *workflow.Run, at int64) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		out.late = append(out.late, time.Since(time.UnixMilli(at)))
		if len(out.late) == due {
			close(ended)
		}
		return 0, nil
	})
	before := heap()
	node := single(tb, store, typed)
	for known := 0; known < n; {
		page, err := typed.List(ctx, node, []string{"(any)"}, workflow.Query{Limit: -1})
		if err != nil {
			tb.Fatal(err)
		}
		known = page.Open[workflow.Waiting]
		if time.Since(began) > lead {
			tb.Logf("the node knows %d of %d when the first is due: this machine is too slow for these figures", known, n)
			break
		}
		time.Sleep(max(50*time.Millisecond, time.Duration(n)*2*time.Microsecond)) // it counts them all each time
	}

	out.bytes = (heap() - before) / float64(n)
	select {
	case <-ended:
	case <-ctx.Done():
		tb.Fatalf("%d of %d woke up", len(out.late), due)
	}
	slices.Sort(out.late)
	return out
}

// BenchmarkSleepingWorkflows: they take no memory but an entry in an index, and wake within
// a second of their time, 1,000 a second. HOLDFAST_TEST_SLEEPERS is how many there are.
func BenchmarkSleepingWorkflows(b *testing.B) {
	n, _ := strconv.Atoi(os.Getenv("HOLDFAST_TEST_SLEEPERS"))
	for b.Loop() {
		s := sleep(b, cmp.Or(n, scaled(100_000)), scaled(10_000))
		b.ReportMetric(s.bytes, "B/workflow")
		b.ReportMetric(s.late[len(s.late)/2].Seconds(), "s-late-median")
		b.ReportMetric(s.late[len(s.late)-1].Seconds(), "s-late-worst")
	}
	quiet(b)
}
