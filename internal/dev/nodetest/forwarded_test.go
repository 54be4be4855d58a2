package nodetest_test

import (
	"bytes"
	"context"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// isInline reports whether it is called on the goroutine that has received a message from another node.
// Only real connections have such a goroutine.
func isInline() bool { return bytes.Contains(debug.Stack(), []byte("remote.(*Here).Run")) }

// startForwarder starts two nodes. It returns one of them, and two accounts with a balance of 1 on the other.
func startForwarder(t *testing.T, b bank) (node *holdfast.Node, ids []string) {
	t.Helper()
	nodes := startClusterWith(t, loopback{}, 2, b, memory.New(), func(cfg *holdfast.Config) {
		cfg.Timing, cfg.Shutdown = patienttest.Timing(), patienttest.Shutdown()
	})
	n := 0
	waittest.Until(t, "the second node owns two accounts", func() bool {
		n++
		if nodes[0].Owner("account", strconv.Itoa(n)) == nodes[1].Self().ID {
			ids = append(ids, strconv.Itoa(n))
		}
		return len(ids) == 2
	})
	for _, id := range ids {
		if _, err := b.deposit.Ask(t.Context(), nodes[0], id, deposit{1}); err != nil {
			t.Fatal(err)
		}
	}
	return nodes[0], ids
}

// A call that may wait for the store or another entity must not delay the connection's other messages.
func TestOnlyQueriesWithoutContextRunInline(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	b := newBank()
	var decidedInline bool
	query := persistence.Query(b.accounts, "query", func(account, empty) (bool, error) { return isInline(), nil })
	others := []sharding.Method[empty, bool]{
		persistence.QueryResult(b.accounts, "result", func(context.Context, persistence.Result[account], empty) (bool, error) { return isInline(), nil }),
		persistence.Handle(b.accounts, "command", func(account, empty) ([]deposited, error) {
			decidedInline = isInline()
			return []deposited{{1}}, nil
		}, func(account) bool { return decidedInline }),
	}
	node, ids := startForwarder(t, b)
	runsInline := func(m sharding.Method[empty, bool]) bool {
		inline, err := m.Ask(t.Context(), node, ids[0], empty{})
		if err != nil {
			t.Fatal(err)
		}
		return inline
	}
	waittest.Until(t, "a query runs inline", func() bool { return runsInline(query) })
	for range 20 {
		for _, m := range others {
			if runsInline(m) {
				t.Fatalf("method %q ran inline", m.Name())
			}
		}
	}
}

func TestBlockedInlineQueryDelaysOnlyItsEntity(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	b, blocked, release := newBank(), make(chan struct{}), make(chan struct{})
	block := persistence.Query(b.accounts, "block", func(a account, _ empty) (int64, error) {
		if !isInline() {
			return 0, nil
		}
		close(blocked)
		<-release
		return a.Balance, nil
	})
	node, ids := startForwarder(t, b)
	check := func(id string, amount, want int64) {
		if got, err := b.deposit.Ask(t.Context(), node, id, deposit{amount}); got != want || err != nil {
			t.Errorf("deposit into %s: got balance %d and error %v, want %d", id, got, err, want)
		}
	}
	var callers sync.WaitGroup
	callers.Go(func() {
		<-blocked
		callers.Go(func() { check(ids[0], 2, 3) })
		check(ids[1], 5, 6)
		close(release)
	})
	var got int64
	var err error
	waittest.Until(t, "a query has run inline", func() bool {
		got, err = block.Ask(t.Context(), node, ids[0], empty{})
		return got != 0 || err != nil
	})
	if got != 1 || err != nil {
		t.Fatalf("blocked query: got balance %d and error %v, want 1", got, err)
	}
	callers.Wait()
}
