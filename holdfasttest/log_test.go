package holdfasttest_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// screen is how many lines fit on a tall one.
const screen = 72

// lines are what a node has logged at Info and above.
type lines struct {
	mu  sync.Mutex
	all map[string]int
	// over is when the day is.
	over atomic.Bool
}

// Enabled implements slog.Handler.
func (l *lines) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo && !l.over.Load()
}

// Handle implements slog.Handler.
func (l *lines) Handle(_ context.Context, r slog.Record) error { //nolint:gocritic // as the interface has it
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all[r.Level.String()+" "+r.Message]++
	return nil
}

// WithAttrs implements slog.Handler.
func (l *lines) WithAttrs([]slog.Attr) slog.Handler { return l }

// WithGroup implements slog.Handler.
func (l *lines) WithGroup(string) slog.Handler { return l }

// TestHealthyClusterLogsLittle counts each node's log lines during cluster formation, normal operation and a rolling
// update. Nothing is logged periodically, so a few minutes are representative of a day.
func TestHealthyClusterLogsLittle(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	accounts := persistence.NewState[int]("account")
	deposit := persistence.Update(accounts, "deposit", func(sum, amount int) (int, error) { return sum + amount, nil }, func(sum int) int { return sum })
	logs := [3]*lines{}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts}, Configure: func(node int, c *holdfast.Config) {
		if logs[node] == nil {
			logs[node] = &lines{all: map[string]int{}}
		}
		c.Logger = slog.New(logs[node])
	}}, func(c *holdfasttest.Cluster) {
		second := time.NewTicker(time.Second)
		defer second.Stop()
		for now := range 4 * 60 {
			if _, err := deposit.Ask(context.Background(), c, "a", 1); err != nil {
				c.Fatal(err)
			}
			if now == 2*60 {
				for i := range 3 {
					c.Replace(i, accounts)
				}
			}
			<-second.C
		}

		for _, l := range logs {
			l.over.Store(true)
		}
	})
	for i, l := range logs {
		var list []string
		n := 0
		for _, text := range slices.Sorted(maps.Keys(l.all)) {
			n += l.all[text]
			list = append(list, strings.Repeat("|", l.all[text])+" "+text)
		}
		t.Logf("node %d: %d lines\n%s", i, n, strings.Join(list, "\n"))
		if n > screen {
			t.Errorf("node %d has logged %d lines in a healthy day, want %d at most", i, n, screen)
		}
	}
}
