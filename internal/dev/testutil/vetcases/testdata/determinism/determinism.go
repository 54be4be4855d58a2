package determinism

import (
	"context"
	"database/sql"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/vetcases/testdata/helpers"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow"
)

type Account struct {
	At time.Time
	ID string
}

var now = time.Now

func (a Account) apply(n int) Account {
	a.At = now() // want `Apply reads the clock \(time.Now\), so a replay may differ; put Result.Now into the event`
	a.touch()
	a.ID = uuid.NewString() // want `Apply generates a random value \(rand.Reader, via uuid.NewString\)`
	a.ID = uuid.NewSHA1(uuid.NameSpaceURL, nil).String()
	a.At = timestamppb.Now().AsTime() // want `via timestamppb.Now`
	_, _ = proto.Marshal(timestamppb.New(a.At))
	_ = rand.New(rand.NewPCG(uint64(n), 1)).Int()
	slog.Info("applied")
	helpers.Logged()
	go func() {}()
	return a
}

func (a *Account) touch() {
	a.ID = os.Getenv("REGION") // want `Apply reads the process's environment`
	if a.ID == "" {
		a.touch()
	}
}

var (
	accounts = persistence.NewType("account", Account.apply)
	_        = persistence.NewType("other", helpers.Apply) // want `Apply reads the clock \(time.Now, via helpers.Apply\)`
	_        = persistence.Handle(accounts, "touch", func(Account, int) ([]int, error) { return []int{rand.Int()}, nil }, func(Account) int { return 0 })
)

func newFlow(db *sql.DB) func(context.Context, *workflow.Run, map[string]time.Duration) (int, error) {
	return func(ctx context.Context, w *workflow.Run, in map[string]time.Duration) (int, error) {
		time.Sleep(time.Second)                                                                // want `workflow code waits for a timer \(time.Sleep\), so a replay may differ; use Run.Sleep`
		_, _ = db.Exec("DELETE")                                                               // want `workflow code performs I/O \(sql.DB.Exec\)`
		_ = helpers.Stamp()                                                                    // want `reads the clock \(time.Now, via helpers.Stamp\)`
		_, _ = helpers.Charge(w)                                                               // want `performs I/O`
		helpers.SleepAll(ctx, w, in)                                                           // want `random order of a map \(in helpers.SleepAll\)`
		pick := func() int { return rand.IntN(2) }                                             // want `generates a random value`
		slices.SortFunc([]int{pick()}, func(a, b int) int { return int(time.Since(w.Now())) }) // want `time.Since`

		_ = time.Now() //holdfastvet:ignore only for the log
		_ = time.Now() // want `reads the clock`
		// holdfastvet:ignore only for the log,
		// and nothing else
		_ = time.Now()
		//holdfastvet:ignore // want `needs a reason`
		_ = w.Now().Add(time.Hour).After(time.Unix(0, 0))

		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		_ = helpers.Square(2)
		_ = helpers.Do(ctx, w, func(context.Context) error { _, err := http.Get("http://provider.invalid"); return err })
		_, _ = workflow.Step(ctx, w, "charge", func(context.Context) (int, error) { time.Sleep(time.Second); return helpers.Charge(w) })
		fetch := func(context.Context) (int, error) { return rand.Int(), nil }
		_, _ = workflow.Step(ctx, w, "fetch", fetch)

		for _, d := range in { // want `runs steps in the random order of a map`
			_ = w.Sleep(ctx, d)
		}
		for range in {
			_ = w.Sleep(ctx, time.Second)
			_, _ = workflow.Step(ctx, w, "poll", fetch)
		}
		for _, d := range in {
			if d < 0 {
				_, _ = workflow.Step(ctx, w, "report", fetch)
				break
			}
		}
		for _, d := range in { // want `random order of a map`
			if d < 0 {
				_, _ = workflow.Step(ctx, w, "early", fetch)
			} else {
				_, _ = workflow.Step(ctx, w, "late", fetch)
			}
		}
		var sum time.Duration
		for _, d := range in { // want `random order of a map`
			sum += d
			_ = w.Sleep(ctx, sum)
		}
		for name := range maps.Keys(in) { // want `random order of a map`
			_, _ = workflow.Step(ctx, w, name, fetch)
		}
		for _, name := range slices.Sorted(maps.Keys(in)) {
			_ = w.Sleep(ctx, in[name])
		}
		names := slices.Collect(maps.Keys(in))
		slices.Sort(names)
		for _, name := range names {
			_ = w.Sleep(ctx, in[name])
		}
		collected := slices.Collect(maps.Keys(in))
		for _, name := range collected { // want `random order of a map`
			_ = w.Sleep(ctx, in[name])
		}
		var unsorted, sorted, replaced []string
		for name := range in {
			unsorted, sorted, replaced = append(unsorted, name), append(sorted, name), append(replaced, name)
		}
		slices.Sort(sorted)
		replaced = sorted
		for _, name := range unsorted { // want `random order of a map`
			_ = w.Sleep(ctx, in[name])
		}
		for _, name := range sorted {
			_ = w.Sleep(ctx, in[name])
		}
		for _, name := range replaced {
			_ = w.Sleep(ctx, in[name])
		}
		total := 0
		for name := range in {
			total += len(name + w.ID())
		}
		return total, nil
	}
}

var _ = workflow.New("flow", newFlow(nil))
