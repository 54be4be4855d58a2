package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// operated is a node that the commands of a test use. It collects the node's log.
type operated struct {
	*holdfast.Node

	t   *testing.T
	mu  sync.Mutex
	log strings.Builder
}

func (o *operated) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.log.Write(line)
}

func operate(t *testing.T, entities ...sharding.Entity) *operated {
	return operateOn(t, memory.New(), entities...)
}

func operateOn(t *testing.T, store journal.Journal, entities ...sharding.Entity) *operated {
	o := &operated{t: t}
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "shop", Entities: entities, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond,
		Logger: slog.New(slog.NewTextHandler(o, &slog.HandlerOptions{Level: slog.LevelWarn})), Management: holdfast.Management{Tokens: []string{testToken}},
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	t.Setenv("HOLDFAST_URL", node.ManagementAddr())
	t.Setenv("HOLDFAST_TOKEN", testToken)
	o.Node = node
	return o
}

// output runs a command, and returns its exit code and its output on one line.
func output(command string) (int, string) {
	code, out, errOut := play(strings.Fields(command)...)
	return code, strings.Join(strings.Fields(out+errOut), " ")
}

// want runs a command, which must succeed if and only if want starts with "Done", "Planned" or "Already".
func (o *operated) want(command, want string) {
	o.t.Helper()
	succeeds := strings.HasPrefix(want, "Done") || strings.HasPrefix(want, "Planned") || strings.HasPrefix(want, "Already")
	if code, got := output(command); !strings.Contains(got, want) || (code == 0) != succeeds {
		o.t.Errorf("%s: got exit code %d and %q, want %q", command, code, got, want)
	} else if strings.Contains(got, "may have taken effect") {
		o.t.Errorf("%s: got %q, want a definite outcome", command, got)
	}
}

func (o *operated) await(command, want string) {
	o.t.Helper()
	waittest.Until(o.t, fmt.Sprintf("%q from %s", want, command), func() bool { _, got := output(command); return strings.Contains(got, want) })
}

func (o *operated) wantLog(want string) {
	o.t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !strings.Contains(o.log.String(), want) {
		o.t.Errorf("got the log %s, want %q in it", &o.log, want)
	}
}

// Each command that changes a workflow meets each state. It prints "Done" only if the workflow then changes.
func TestWorkflowCommandsInEveryState(t *testing.T) {
	slowtest.Long(t)
	if testing.Short() {
		t.Skip("starts a node and 50 workflows")
	}
	var renamed sync.Map
	trips := workflow.New("trip", func(ctx context.Context, w *workflow.Run, id string) (int, error) {
		name, options := "book", []workflow.Option{}
		if _, ok := renamed.Load(id); ok {
			name = "reserve"
		}
		if strings.HasPrefix(id, "exhausted") {
			options = append(options, workflow.Attempts(1))
		}

		if _, err := workflow.Step(ctx, w, name, func(context.Context) (int, error) {
			if strings.HasPrefix(id, "retrying") || len(options) > 0 {
				return 0, errors.New("no seats")
			}
			return 0, nil
		}, options...); err != nil || strings.HasPrefix(id, "finished") {
			return 0, err
		}
		return workflow.Signal[int]("paid").Receive(ctx, w, time.Hour)
	})
	trips.Shards = 4
	o := operate(t, trips)
	status := func(id string) workflow.Status {
		s, _ := trips.Status(t.Context(), o, id) // a deleted workflow has no stage
		return s
	}
	reach := func(id string, stage workflow.Stage) {
		waittest.Until(t, fmt.Sprintf("stage %q of %s", stage, id), func() bool { return status(id).Stage == stage })
	}
	prepare := func(state, id string) {
		if state == "missing" {
			return
		}
		if err := trips.Start(t.Context(), o, id, id); err != nil {
			t.Fatal(err)
		}

		reach(id, map[string]workflow.Stage{
			"waiting": workflow.Waiting, "misfit": workflow.Waiting, "terminated": workflow.Waiting,
			"retrying": workflow.Retrying, "exhausted": workflow.Blocked, "finished": workflow.Done,
		}[state])
		switch state {
		case "terminated":
			o.want("workflows terminate trip "+id+" --reason test", "Done")
		case "misfit": // as if the release had been rolled back
			renamed.Store(id, true)
			if err := trips.Retry(t.Context(), o, id); err != nil {
				t.Fatal(err)
			}
			reach(id, workflow.Blocked)
		}
	}
	const gone, ended, unknown, blocked = workflow.Stage(""), "has ended", "no workflow with this id", "but it is blocked"
	states := []string{"waiting", "retrying", "exhausted", "misfit", "finished", "terminated", "missing"}
	for n, c := range []struct {
		command string
		want    []string
		// after is the stage that follows "Done".
		after workflow.Stage
	}{
		{"retry trip %s", []string{"Already", "Done", blocked, blocked, ended, ended, unknown}, workflow.Retrying},
		{"cancel trip %s", []string{"Done", "Done", "Done", blocked, ended, ended, unknown}, workflow.Cancelled},
		{"erase trip %s", []string{"has not ended", "has not ended", "has not ended", "has not ended", "Done", "Done", unknown}, gone},
		{"erase trip %s --cancel", []string{"Done", "Done", "Done", blocked, "Done", "Done", unknown}, gone},
		{"terminate trip %s --reason test", []string{"Done", "Done", "Done", "Done", ended, "Already terminated", unknown}, workflow.Failed},
		{"signal trip %s paid 5 --reason test", []string{"Done", "not waiting", "is blocked", "is blocked", ended, ended, unknown}, workflow.Done},
	} {
		for i, state := range states {
			id := fmt.Sprint(state, n)
			prepare(state, id)
			o.want("workflows "+fmt.Sprintf(c.command, id), c.want[i])
			if c.want[i] == "Done" {
				reach(id, c.after)
			}
		}
	}

	// Terminating completes the erasure of a workflow that cannot finish.
	if err := trips.Erase(t.Context(), o, "misfit3", ""); !errors.Is(err, workflow.ErrBlocked) {
		t.Errorf("Erase: got %v, want ErrBlocked", err)
	}
	o.want("workflows cancel trip misfit1", blocked)
	o.want("workflows terminate trip misfit3", "--reason is required")
	o.want("workflows terminate trip misfit3 --dry-run", "Planned")
	o.want("workflows terminate trip misfit3 --reason ticket-812", "Done")
	reach("misfit3", gone)
	o.wantLog(`msg="operator remedy requested"`)
	o.wantLog("operation=terminate-workflow name=trip entity_id=misfit3 force=false reason=ticket-812")

	o.want(`workflows signal trip waiting0 paid "five" --reason test`, "could not continue with this signal")
	o.want("workflows signal trip waiting0 paidd 5 --reason test", "not waiting")
	o.want("workflows signal trip waiting0 paidd 5 --reason test --force", `Done: the signal "paidd" is queued`)
	reach("waiting0", workflow.Waiting)
	o.await("workflows show trip exhausted0", "not done 2 no seats")
}

func TestReactionCommandsInEveryState(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a node and waits for retries")
	}
	var open, repaired atomic.Bool
	sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
	sums.Shards = 4
	add := persistence.Handle(sums, "add", func(_, n int) ([]int, error) {
		if n == 10 && !open.Load() {
			return nil, sharding.Reject("closed")
		}
		return []int{n}, nil
	}, func(sum int) int { return sum })
	total := persistence.Query(sums, "total", func(sum int, _ struct{}) (int, error) { return sum, nil })
	orders := persistence.NewType("order", func(n int, _ string) int { return n + 1 })
	orders.Shards = 4
	place := persistence.Handle(orders, "place", func(_ int, kind string) ([]string, error) { return []string{kind}, nil }, func(n int) int { return n })
	reaction := projection.React("shipping", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[string]) error {
		if err := add.Tell(ctx, r, e.Entity, 1); err != nil || e.Event == "good" {
			return err
		}
		if e.Event == "failing" && !repaired.Load() {
			return errors.New("no van")
		}
		return add.Tell(ctx, r, e.Entity, 10)
	})
	reaction.Formerly = "sending"
	o := operate(t, sums, orders, reaction)
	for _, kind := range []string{"good", "rejected", "failing"} {
		if _, err := place.Ask(t.Context(), o, kind, kind); err != nil {
			t.Fatal(err)
		}
	}

	o.await("reactions list", "no van holdfast reactions skip --reason TEXT shipping failing 1")
	o.await("reactions list", "closed holdfast reactions rerun --reason TEXT shipping rejected 1")
	o.await("reactions list", "shipping (formerly sending) order 1")
	for _, step := range [][2]string{
		{"skip shipping good 1", "not stuck"},
		{"skip shipping rejected 1", "not stuck"},
		{"skip billing good 1", "it has: shipping"},
		{"rerun shipping good 1", "not among the latest"},
		{"rerun shipping good 2", "does not exist"},
		{"rerun shipping failing 1 --force", "is unfinished"},
		{"rerun shipping rejected 1", "has not succeeded"},
		{"accept shipping", "Already free of missed events"},
		{"skip sending failing 1", "Done"},
	} {
		o.want("reactions "+step[0]+" --reason test", step[1])
	}

	o.await("reactions list", "holdfast reactions rerun --reason TEXT shipping failing 1")
	open.Store(true)
	repaired.Store(true)
	for _, id := range []string{"rejected", "failing"} {
		o.want("reactions rerun shipping "+id+" 1 --dry-run", "Planned")
		o.want("reactions rerun shipping "+id+" 1 --reason test", "Done")
		o.want("reactions rerun shipping "+id+" 1 --reason test --force", "Already handled")
	}

	o.want("reactions rerun shipping good 1 --reason test --force", "Done")
	for id, want := range map[string]int{"good": 1, "rejected": 11, "failing": 11} {
		if got, err := total.Ask(t.Context(), o, id, struct{}{}); got != want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", id, got, err, want)
		}
	}

	if _, got := output("reactions list"); strings.Contains(got, "rerun") {
		t.Errorf("got %q, want no events after the reruns", got)
	}
	o.wantLog("operation=rerun-reaction name=shipping entity_id=rejected")
	o.want("views activate sending", "Already active")
}

func TestScheduleCommandsInEveryState(t *testing.T) {
	slowtest.Skip(t)
	var calls atomic.Int64
	var behavior atomic.Value
	job := schedule.New("close-year", "0 0 1 1 *", "UTC", func(ctx context.Context, _ sharding.Router, _ time.Time) error {
		calls.Add(1)
		switch behavior.Load() {
		case "fail":
			return errors.New("the ledger is locked")
		case "hang":
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	})
	o := operate(t, job)
	at := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(time.RFC3339) }
	next, earlier := job.Next(time.Now()).Format(time.RFC3339), at(-time.Hour)
	want := func(command, want string) { t.Helper(); o.want("schedules "+command+" --reason test", want) }
	want("run close-year --dry-run", "Planned")
	o.await("schedules list", "close-year 0 0 1 1 * UTC - "+next+" waiting")
	want("run close-month", "it has: close-year")
	want("run close-year --due tomorrow", "--due must be a time")
	want("run close-year --due "+at(time.Hour), "must not be in the future")
	want("run close-year --due "+at(-1000*time.Hour), "within the last 29 days, or commands could run twice")
	want("skip close-year", "no unfinished run; to skip the next one, add --due "+next)
	want("skip close-year --due "+earlier, "only the first unfinished run")

	for i, state := range []string{"fail", "hang"} {
		due, before := at(-time.Duration(i+2)*time.Hour), calls.Load()
		behavior.Store(state)
		want("run close-year --due "+due, "Done")
		waittest.Until(t, "the call", func() bool { return calls.Load() > before })
		o.await("schedules list", map[string]string{"fail": "the ledger is locked holdfast schedules skip", "hang": "is in progress"}[state])
		want("run close-year --due "+due, "Already started")
		want("run close-year", "is unfinished")
		want("skip close-year", "Done")
		want("skip close-year --due "+due, "Already skipped")
		o.await("schedules list", due+" skipped "+next+" waiting")
	}

	behavior.Store("succeed")
	before := calls.Load()
	want("run close-year --due "+earlier, "Done")
	o.await("schedules list", earlier+" succeeded "+next)
	want("run close-year --due "+earlier, "Already started")
	want("skip close-year --due "+next, "Done")
	o.await("schedules list", next+" skipped "+job.Next(job.Next(time.Now())).Format(time.RFC3339))
	if got := calls.Load() - before; got != 1 {
		t.Errorf("got %d calls for one run, want 1", got)
	}
	o.wantLog("operation=skip-schedule name=close-year")
}
