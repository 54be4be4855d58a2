//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// Only one node has written the lost event. All nodes stop, even in another cluster, and their replacements report the loss.
func TestLostCommitsStayVisible(t *testing.T) {
	p := startProxy(t)
	cfg := postgres.Config{URL: p.url(), Schema: freshSchema(t)}
	type service struct {
		*holdfast.Node

		add func(n int) (int, error)
	}
	start := func(name string, peers discovery.Discovery) service {
		t.Helper()
		accounts := persistence.NewState[int](name)
		accounts.Shards = 4
		add := persistence.Update(accounts, "add", func(s, n int) (int, error) { return s + n, nil }, func(s int) int { return s })
		node, err := holdfast.Start(t.Context(), holdfast.Config{
			Cluster: name, Entities: []sharding.Entity{accounts}, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
			Logger: slog.New(slog.DiscardHandler), Discovery: peers,
			OpenJournal: func(ctx context.Context) (journal.Journal, error) { return postgres.Open(ctx, cfg) },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
		return service{node, func(n int) (int, error) { return add.Ask(t.Context(), node, "1", n) }}
	}
	deposit := func(s service, want int) {
		t.Helper()
		if got, err := s.add(100); got != want || err != nil {
			t.Fatalf("got %d, %v, want %d", got, err, want)
		}
	}
	reported := func(s service) bool {
		return slices.ContainsFunc(s.Problems(t.Context()).Problems, func(p problems.Problem) bool { return p.Kind == problems.CommitsLost })
	}
	writer, bystander := start("bank", nil), start("shop", nil)
	peers, err := static.Parse(writer.ManagementAddr())
	if err != nil {
		t.Fatal(err)
	}

	all := []service{writer, start("bank", peers), start("bank", peers), bystander}
	began := time.Now()
	deposit(writer, 100)
	deposit(bystander, 100)
	standby, lostAt := another(t, copied()), time.Now()
	deposit(writer, 200)
	p.lead(standby.Addr())
	for _, s := range all {
		<-s.Done()
		if !errors.Is(s.Err(), mark.ErrLoss) {
			t.Fatalf("got %v, want the node to stop because of the loss", s.Err())
		}
	}

	next := start("bank", nil)
	waittest.Until(t, "the problem", func() bool { return reported(next) })
	deposit(next, 200)
	loss, err := mark.Acknowledge(t.Context(), closing(t, open(t, cfg)))
	if err != nil || loss.From.Before(began) || loss.From.After(lostAt) || loss.To.Before(lostAt) {
		t.Errorf("got %+v, %v, want a range around %v", loss, err, lostAt)
	}
	waittest.Until(t, "the end of the problem", func() bool { return !reported(next) })
	deposit(next, 300)
}

func TestFailoverRecordsOnlyRealLoss(t *testing.T) {
	p, schema := startProxy(t), freshSchema(t)
	s := closing(t, open(t, postgres.Config{URL: p.url(), Schema: schema}))
	token := claimed(t, s, 1)
	mustAppend(t, s, adding(token, "a", 0, "1"))
	p.lead(another(t, copied()).Addr())
	waittest.Until(t, "a read from the standby", func() bool { return readable(s) })
	waittest.Nil(t, "a failover without a loss", func() error { return s.CheckHistory(t.Context()) })
	mustAppend(t, s, adding(token, "a", 1, "2"))

	// Another writer reuses the number of the lost event before s reconnects.
	other := closing(t, open(t, postgres.Config{Schema: schema}))
	token = claimed(t, other, 2)
	mustAppend(t, other, adding(token, "a", 1, "other"))
	p.lead(server.Addr())
	waittest.Until(t, "the loss", func() bool { return errors.Is(s.CheckHistory(t.Context()), mark.ErrLoss) })
	if err := appendOne(t.Context(), other, adding(token, "a", 2, "3")); err == nil {
		t.Error("a token from before the loss was recorded is still valid")
	}
	if err := other.CheckHistory(t.Context()); !errors.Is(err, mark.ErrLoss) || readable(other) {
		t.Errorf("the other store: got %v, want ErrLoss and no reads", err)
	}
}
