package sharding_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/sharding"
)

// ledger is an entity whose "add" is stored in batches.
type ledger struct {
	stored   *[]string
	running  *int // those that were started and not stopped
	gate     chan struct{}
	unstored []string
}

func (l *ledger) Start(context.Context, *sharding.Activation) error { *l.running++; return nil }
func (l *ledger) Stop(context.Context)                              { *l.running-- }

func (l *ledger) Handle(_ context.Context, c *sharding.Call) (any, error) {
	text, _ := c.Request.(string)
	switch {
	case c.Method.Name == "wait":
		<-l.gate
		return "", nil
	case text == "leave":
		runtime.Goexit()
	case c.InBatch:
		c.Unwritten = true
		l.unstored = append(l.unstored, text)
	default:
		*l.stored = append(*l.stored, text)
	}
	return text, nil
}

func (l *ledger) Batches(m *sharding.MethodDef) bool { return m.Name == "add" }

func (l *ledger) WriteBatch(context.Context) []error {
	all := l.unstored
	l.unstored = nil
	errs := make([]error, len(all))
	for i, text := range all {
		switch text {
		case "panic":
			panic("a failure of the store")
		case "exit":
			runtime.Goexit()
		case "forget":
			return errs[:i]
		case "refuse":
			errs[i] = sharding.Errorf(sharding.Unavailable, "not stored")
		case "doubt":
			errs[i] = sharding.Errorf(sharding.Lost, "perhaps stored")
		default:
			*l.stored = append(*l.stored, text)
		}
	}
	return errs
}

func TestBatchCompletesEveryCall(t *testing.T) {
	for _, c := range []struct {
		name   string
		adds   []string
		stored string
		codes  []sharding.Code
	}{
		{"all are stored", []string{"a", "b", "c"}, "[a b c]", []sharding.Code{"", "", ""}},
		{"one that is not stored runs again", []string{"a", "refuse", "c"}, "[a c refuse]", []sharding.Code{"", "", ""}},
		{"one that may be stored does not", []string{"refuse", "doubt"}, "[refuse]", []sharding.Code{"", sharding.Lost}},
		{"a panic", []string{"a", "panic"}, "[a]", []sharding.Code{sharding.Lost, sharding.Lost}},
		{"the goroutine ends while it stores", []string{"a", "exit"}, "[a]", []sharding.Code{sharding.Lost, sharding.Lost}},
		{"the goroutine ends before", []string{"a", "leave"}, "[]", []sharding.Code{sharding.Lost, sharding.Failed}},
		{"too few outcomes", []string{"a", "forget"}, "[a]", []sharding.Code{sharding.Lost, sharding.Lost}},
	} {
		subtest(t, c.name, func(t *testing.T) {
			stored, running, gate := []string{}, 0, make(chan struct{})
			typ := &definition{Name: "ledger", Shards: 1, New: func() sharding.Behavior { return &ledger{stored: &stored, running: &running, gate: gate} }}
			add, wait := addMethod[string, string](typ, "add"), addMethod[string, string](typ, "wait")
			w := newWorld(t, 2, nil, typ)
			codes := make([]sharding.Code, len(c.adds))
			var wg sync.WaitGroup
			wg.Go(func() { _, _ = wait.Ask(within(t, sharding.DefaultTimeout), w.Nodes[0], "a", "") })
			synctest.Wait()
			for i, text := range c.adds {
				wg.Go(func() {
					_, err := add.Ask(within(t, sharding.DefaultTimeout), w.Nodes[i%2], "a", text)
					codes[i] = sharding.CodeOf(err)
				})
				synctest.Wait()
			}

			close(gate)
			wg.Wait()
			if got := fmt.Sprint(stored); got != c.stored || !slices.Equal(codes, c.codes) {
				t.Errorf("got %s stored and codes %q, want %s and %q", got, codes, c.stored, c.codes)
			}
			if _, err := add.Ask(within(t, sharding.DefaultTimeout), w.Nodes[1], "a", "next"); err != nil {
				t.Errorf("the next call: got %v, want it served", err)
			}
			if running != 1 {
				t.Errorf("got %d running, want that each was stopped before the next one started", running)
			}
		})
	}
}
