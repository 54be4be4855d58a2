package program

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestStoredCoordination uses the records that release 5 added: the outcomes of transactions, the
// progress of a reaction and a schedule, and the responses to requests with an idempotency key.
func TestStoredCoordination(t *testing.T) {
	if path := os.Getenv(makeEnv); path != "" {
		startClub(t, path).record(t)
		return
	}
	forEachStore(t, "coordination.sqlite", func(t *testing.T, path string) { startClub(t, path).resume(t) })
}

// club is a service in which a reaction adds up the deposits of members, and a schedule collects dues.
type club struct {
	node    *holdfast.Node
	handler http.Handler
	started time.Time

	pay sharding.Method[deposit, int]
	add sharding.Method[int, int]
	// reacted receives the amount of each event that the reaction has handled.
	reacted chan int
	// collected receives each occurrence of the schedule, which then waits for a value from finish.
	collected chan dues
	finish    chan struct{}
}

// dues is the total of the tally that belongs to one occurrence.
type dues struct {
	due   time.Time
	total int
}

func startClub(t *testing.T, path string) *club {
	t.Helper()
	c := &club{started: time.Now(), reacted: make(chan int, 100), collected: make(chan dues, 100), finish: make(chan struct{})}
	accounts, pay, _ := newAccounts()
	tallies := persistence.NewState[int]("tally")
	// An erasable entity keeps its replies to a transaction in a record of its own.
	persistence.Erase(tallies, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, func(int) bool { return true })
	c.pay = pay
	c.add = persistence.Update(tallies, "add", func(sum, n int) (int, error) { return sum + n, nil }, func(sum int) int { return sum })
	total := projection.React("total", accounts, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[deposited]) error {
		_, err := c.add.Ask(ctx, r, "deposits", e.Event.Amount)
		if err == nil {
			c.reacted <- e.Event.Amount
		}
		return err
	})
	collect := schedule.New("dues", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		total, err := c.add.Ask(ctx, r, due.Format(time.RFC3339), 1)
		if err != nil {
			return err
		}
		c.collected <- dues{due, total}
		select {
		case <-c.finish:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	c.node, err = holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "club", Entities: []sharding.Entity{accounts, tallies, total, collect}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(c.node.Shutdown(context.Background()), store.Close()); err != nil {
			t.Error(err)
		}
	})
	m := api.New(c.node).Public()
	api.Handle(m, "POST /accounts/{id}/deposits", pay)
	api.HandleFunc(m, "POST /accounts/{id}/doubled", func(ctx context.Context, r sharding.Router, id string, d deposit) (int, error) {
		if _, err := pay.Ask(ctx, r, id, d); err != nil {
			return 0, err
		}
		return pay.Ask(ctx, r, id, d)
	})
	c.handler = m
	return c
}

// sendKeyed sends the transactions and requests that have keys. Their results are the same whether
// they run for the first time or are repeated.
func (c *club) sendKeyed(t *testing.T) {
	t.Helper()
	var alice, tally int
	err := persistence.Transact(sharding.CommandID(t.Context(), "joined"), c.node, c.pay.On("alice", deposit{10}, &alice), c.add.On("members", 1, &tally))
	if alice != 10 || tally != 1 || err != nil {
		t.Errorf("transaction: got %d, %d, %v; want 10 and 1", alice, tally, err)
	}
	err = persistence.Transact(sharding.CommandID(t.Context(), "declined"), c.node, c.pay.On("alice", deposit{1}, nil), c.pay.On("bob", deposit{0}, nil))
	if !errors.Is(err, errAmount) || !strings.Contains(err.Error(), "account/bob") {
		t.Errorf("rejected transaction: got %v, want a rejection by account/bob", err)
	}
	for _, tt := range []struct {
		path, key, body string
		status          int
		want            string
	}{
		{"/accounts/alice/deposits", "first", `{"Amount":100}`, 200, "110"},
		{"/accounts/alice/doubled", "second", `{"Amount":1000}`, 200, "2110"},
		{"/accounts/alice/doubled", "second", `{"Amount":5}`, 422, `"mayHaveRun"`},
		{"/accounts/alice/doubled", "third", `{"Amount":0}`, 409, "amount-not-positive"},
	} {
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, tt.path, strings.NewReader(tt.body))
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Idempotency-Key", tt.key)
		w := httptest.NewRecorder()
		c.handler.ServeHTTP(w, req)
		if body, _ := io.ReadAll(w.Body); w.Code != tt.status || !strings.Contains(string(body), tt.want) {
			t.Errorf("key %s: got %d %s, want %d and %s", tt.key, w.Code, body, tt.status, tt.want)
		}
	}
}

// record fills the store. It leaves one occurrence of the schedule finished and the next one
// interrupted, which takes up to two minutes.
func (c *club) record(t *testing.T) {
	t.Helper()
	c.sendKeyed(t)
	for range 4 {
		<-c.reacted
	}
	first := <-c.collected
	if _, err := c.add.Ask(t.Context(), c.node, "finished", int(first.due.Unix())); err != nil {
		t.Fatal(err)
	}
	c.finish <- struct{}{}
	<-c.collected
}

// resume checks that nothing in the store runs again, and that new work does.
func (c *club) resume(t *testing.T) {
	t.Helper()
	c.sendKeyed(t)
	if got, err := c.pay.Ask(t.Context(), c.node, "alice", deposit{7}); got != 2117 || err != nil {
		t.Errorf("balance: got %d, %v; want 2117", got, err)
	}
	until(t, "the reaction", func() bool { return len(c.reacted) > 0 })
	if got := <-c.reacted; got != 7 { // an entity's events are handled in order
		t.Errorf("the reaction handled the deposit of %d again", got)
	}
	if got, err := c.add.Ask(t.Context(), c.node, "deposits", 0); got != 2117 || err != nil {
		t.Errorf("sum of deposits: got %d, %v; want 2117", got, err)
	}
	finished, err := c.add.Ask(t.Context(), c.node, "finished", 0)
	if err != nil {
		t.Fatal(err)
	}
	until(t, "the schedule", func() bool { return len(c.collected) > 0 })
	// A schedule without stored progress would wait for the next minute.
	if got := <-c.collected; got.due.Unix() <= int64(finished) || got.due.After(c.started) || got.total != 1 {
		t.Errorf("got the occurrence at %v with a total of %d, want an overdue one after %v with a total of 1", got.due, got.total, time.Unix(int64(finished), 0))
	}
}
