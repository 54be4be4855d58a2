//go:build dynamodb

package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestFeaturesOnTheService runs transfers, a reaction that counts their events, and a schedule, across a restart.
// The reaction and the schedule fail once after their command, which must still take effect once.
func TestFeaturesOnTheService(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Minute) // moto is slow
	defer cancel()
	table, transactions := fresh(t), hasTransactions(t)
	errOverdrawn := sharding.Reject("overdrawn")
	newCounter := func(name string) (*persistence.Type[int, int], sharding.Method[int, int], sharding.Method[struct{}, int]) {
		typ := persistence.NewType(name, func(sum, n int) int { return sum + n })
		typ.Shards, typ.AppendTimeout = 2, time.Minute
		add := persistence.Handle(typ, "add", func(sum, n int) ([]int, error) {
			if sum+n < 0 {
				return nil, errOverdrawn
			}
			return []int{n}, nil
		}, func(sum int) int { return sum })
		return typ, add, persistence.Query(typ, "sum", func(sum int, _ struct{}) (int, error) { return sum, nil })
	}
	accounts, add, balance := newCounter("account")
	counters, count, counted := newCounter("counter")

	var attempted sync.Map
	finished := make(chan string, 100)
	countOnce := func(ctx context.Context, r sharding.Router, kind, id string) error {
		if _, err := count.Ask(ctx, r, id, 1); err != nil {
			return err
		}
		if _, again := attempted.LoadOrStore(id, true); !again {
			return errors.New("the first attempt fails")
		}
		finished <- kind + " " + id
		return nil
	}
	reaction := projection.React("counting", accounts, projection.From(time.Unix(1, 0)), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
		return countOnce(ctx, r, "event", fmt.Sprint(e.Entity, "-", e.Seq))
	})
	job := schedule.New("tick", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		return countOnce(ctx, r, "run", fmt.Sprint(due.Unix()))
	})
	start := func() *holdfast.Node {
		store, err := Open(ctx, table)
		if err != nil {
			t.Fatal(err)
		}
		node, err := holdfast.Start(ctx, holdfast.Config{
			Cluster: "bank", Entities: []sharding.Entity{accounts, counters, reaction, job}, Journal: store, StoreTimeout: 5 * time.Minute, StoreLostAfter: -1,
			Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Shutdown(context.WithoutCancel(ctx)) })
		return node
	}
	want := func(node *holdfast.Node, query sharding.Method[struct{}, int], id string, sum int) {
		t.Helper()
		if got, err := query.Ask(ctx, node, id, struct{}{}); got != sum || err != nil {
			t.Errorf("%s: got %d (%v), want %d", id, got, err, sum)
		}
	}
	done := map[string]string{} // kind by ID
	await := func(kind string, n int) {
		t.Helper()
		for {
			have := 0
			for _, k := range done {
				if k == kind {
					have++
				}
			}

			if have >= n {
				return
			}
			select {
			case text := <-finished:
				k, id, _ := strings.Cut(text, " ")
				done[id] = k
			case <-ctx.Done():
				t.Fatalf("got %v, want %d of the kind %s", done, n, kind)
			}
		}
	}

	events := 0
	for round := 1; round <= 2; round++ {
		node := start()
		for range 2 { // the second time, these are retries
			if _, err := add.Ask(sharding.CommandID(ctx, fmt.Sprint("deposit-", round)), node, "alice", 100); err != nil {
				t.Fatal(err)
			}
			err := persistence.Transact(sharding.CommandID(ctx, fmt.Sprint("transfer-", round)), node, add.On("alice", -100, nil), add.On("bob", 100, nil))
			if (err == nil) != transactions {
				t.Fatalf("a transfer: got %v, on a service with transactions: %v", err, transactions)
			}
		}

		events++
		if transactions {
			events += 2
			if err := persistence.Transact(ctx, node, add.On("alice", 1000, nil), add.On("bob", -1000, nil)); !errors.Is(err, errOverdrawn) {
				t.Errorf("an overdraft: got %v, want its rejection", err)
			}
			want(node, balance, "alice", 0)
			want(node, balance, "bob", 100*round)
		} else {
			want(node, balance, "alice", 100*round)
		}

		await("event", events)
		if round == 2 {
			await("run", 1)
		}
		for id := range done {
			want(node, counted, id, 1)
		}
		if err := node.Shutdown(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// The emulator evaluates the expressions that overwrite an item and remove an expired record.
func TestOverwriteAndExpiryOnTheService(t *testing.T) {
	s, err := Open(t.Context(), fresh(t))
	if err != nil {
		t.Fatal(err)
	}
	tok := claim(t, s, 1)
	mustOverwrite(t, s, overwrites(tok, 0, "1"), 1)
	mustOverwrite(t, s, overwrites(tok, 1, "2"), 1)
	tok = claim(t, s, 2)
	if got := texts(t, s); got != "2" {
		t.Errorf("got %q, want 2", got)
	}

	must(t, s, keyed(tok, 1, "k", largeReply))
	must(t, s, keyed(tok, 2, "small", 1))
	for _, id := range []string{"k", "small"} { // the service's clock cannot be set
		pk := streamKey(stream("a"))
		item, err := s.findCommand(t.Context(), pk, id)
		if err != nil {
			t.Fatal(err)
		}
		r := &reader{m: item}
		if _, err := s.client().UpdateItem(t.Context(), &sdk.UpdateItemInput{
			TableName: aws.String(s.cfg.Table), Key: key(pk, r.position(attrSK)), UpdateExpression: aws.String("SET k = :k"),
			ExpressionAttributeValues: attributes{":k": num(r.uint(attrStamp) - 25*60*60)},
		}); err != nil {
			t.Fatal(err)
		}
	}

	if recorded(t, s, "k") || recorded(t, s, "small") {
		t.Error("a record has not expired after 25 hours")
	}
	must(t, s, keyed(tok, 3, "small", 1))
	if err := one(t.Context(), s, keyed(tok, 4, "small", 1)); !is[*journal.DuplicateError](err) {
		t.Errorf("got %v, want a DuplicateError", err)
	}
}
