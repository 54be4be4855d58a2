package workflowtest_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

type note struct {
	Text string
	At   time.Time
}

var (
	notes = persistence.NewType("notes", func(n int, _ note) int { return n + 1 })
	write = persistence.HandleResult(notes, "write", func(_ context.Context, r persistence.Result[int], text string) ([]note, error) {
		return []note{{text, r.Now}}, nil // an entity may have its own time
	}, func(r persistence.Result[int]) int { return r.State })
	// With it, an ended workflow does not keep what notes have answered.
	_ = persistence.Erase(notes, "erase", func(int, struct{}) ([]note, error) { return nil, nil }, func(n int) int { return n })
)

// slips are functions that do not do the same when they run again, by what they depend on.
var slips = map[string]func(w *workflow.Run) string{
	"nothing":     func(w *workflow.Run) string { return w.Now().Format(time.RFC3339) },
	"the hour":    func(*workflow.Run) string { return time.Now().Format("15h") },
	"the weekday": func(*workflow.Run) string { return time.Now().Weekday().String() },
	"the month":   func(*workflow.Run) string { return time.Now().Month().String() },
	"chance":      func(*workflow.Run) string { return []string{"heads", "tails"}[rand.IntN(2)] },
	"environment": func(*workflow.Run) string { return os.Getenv("SHOP_REGION") },
	"a map": func(*workflow.Run) string {
		for name := range map[string]int{"anna": 1, "ben": 2} {
			return name
		}
		return ""
	},
}

// TestNondeterminismSubprocess is run by the test below, as a test of a user.
func TestNondeterminismSubprocess(t *testing.T) {
	slowtest.Skip(t)
	slip, ok := slips[os.Getenv("HOLDFAST_TEST_SLIP")]
	if !ok {
		slip = slips["nothing"]
	}

	typ := workflow.New("letter", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		if _, err := write.Ask(ctx, w, "a", "dear reader"); err != nil {
			return 0, err
		}
		return write.Ask(ctx, w, "a", slip(w))
	})
	workflowtest.New(t, typ, notes).CrashEverywhere(func(k *workflowtest.Kit) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if got, err := typ.Run(ctx, k, "x", 0); got != 2 || err != nil {
			k.Errorf("got %d, %v, want 2", got, err)
		}
	})
}

func TestCrashEverywhereFindsNondeterminism(t *testing.T) {
	slowtest.Skip(t)
	for _, name := range slices.Sorted(maps.Keys(slips)) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNondeterminismSubprocess$")
		cmd.Env = append(os.Environ(), "HOLDFAST_TEST_SLIP="+name, "SHOP_REGION=eu")
		out, err := cmd.CombinedOutput()
		found := err != nil && strings.Contains(string(out), `step 1: "notes.write a" ran with another request than "`) && !strings.Contains(string(out), "deploy")
		if found != (name != "nothing") || (err == nil) == found {
			t.Errorf("a function that depends on %s: got %v, want the step to be named:\n%s", name, err, out)
		}
	}
}
