//go:build unix

package features

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// testFeatures are the tools for testing a program.
func testFeatures() []feature {
	return []feature{
		{"holdfasttest, workflow steps", 300, func(w *world, n int) {
			flow := workflow.New("order", steps)
			simulate(w, flow, func(c *holdfasttest.Cluster) error { return errOf(flow.Run(c.Context(), c, "a", n)) })
		}},
		{"holdfasttest, entities", 300, func(w *world, n int) {
			b := newBank()
			simulate(w, b, func(c *holdfasttest.Cluster) error { return b.fillSimulated(c, n) })
		}},
		{"holdfasttest, idle minutes", 1, func(w *world, n int) {
			simulate(w, newBank(), func(c *holdfasttest.Cluster) error {
				wait.Sleep(c.Context(), time.Duration(n)*time.Minute)
				return nil
			})
		}},
		{"expire entities, in holdfasttest", 300, expire},
		{"holdfastvet, workflow functions", 200, vet},
		{"chaos report of requests", 30_000, chaosReport},
	}
}

func simulate(w *world, e sharding.Entity, f func(c *holdfasttest.Cluster) error) {
	cfg := holdfasttest.Config{Runs: 1, Seed: 1, Entities: []sharding.Entity{e}, StrictRetries: true, StrictWaits: true}
	holdfasttest.Run(w.T, cfg, func(c *holdfasttest.Cluster) {
		w.measure(func() {
			if err := f(c); err != nil {
				c.Fatal(err)
			}
		})
	})
}

func (b bank) fillSimulated(c *holdfasttest.Cluster, n int) error {
	for i := range n {
		if _, err := b.post.Ask(c.Context(), c, strconv.Itoa(i), 1); err != nil {
			return err
		}
	}
	return nil
}

// expire needs virtual time, because the sweep starts late and is paced.
func expire(w *world, n int) {
	b := newBank()
	persistence.Expire(b.Type, persistence.Expiry[int, int]{After: time.Minute, Last: []int{0}})
	simulate(w, b, func(c *holdfasttest.Cluster) error {
		if err := b.fillSimulated(c, n); err != nil {
			return err
		}

		for i := 0; i < n; {
			switch r, err := b.Load(c.Context(), c.Journal(), strconv.Itoa(i)); {
			case err != nil:
				return err
			case r.State == 0:
				i++
			default:
				wait.Sleep(c.Context(), 10*time.Second)
			}
		}
		return nil
	})
}

func vet(w *world, n int) {
	program := filepath.Join(w.dir, "holdfastvet")
	w.execute("go", "build", "-C", "../../holdfastvet", "-o", program, ".")

	source := `package flows; import ("context"; "github.com/holdfast-go/holdfast/workflow")` + "\n"
	for i := range n {
		source += fmt.Sprintf(`var _ = workflow.New("w%d", func(ctx context.Context, r *workflow.Run, n int) (int, error) {
			return workflow.Step(ctx, r, "send", func(context.Context) (int, error) { return n, nil })
		})`+"\n", i)
	}
	file := filepath.Join(w.TempDir(), "flows.go")
	w.check(os.WriteFile(file, []byte(source), 0o600))
	w.measure(func() { w.execute(program, file) })
}

func chaosReport(w *world, n int) {
	records := make([]load.Record, n)
	for i := range records {
		due := time.Duration(i) * 5 * time.Millisecond
		records[i] = load.Record{N: i, Account: strconv.Itoa(i % 100), Due: due, Sent: due, Done: due + time.Millisecond, Class: load.OK}
	}
	w.measure(func() {
		result := &report.Result{Name: "run", Took: records[n-1].Done}
		result.Summarize(records)
		w.check(report.Write(filepath.Join(w.TempDir(), "run"), result, records))
	})
}
