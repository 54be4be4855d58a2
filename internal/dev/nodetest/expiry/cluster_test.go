package expiry_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

func startAlone(t *testing.T, l *memnet.LAN, store journal.Journal, entities ...sharding.Entity) (*holdfast.Node, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	n, err := holdfast.Start(l.On(ctx), holdfast.Config{
		Cluster: "shop", Entities: entities, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		StrictTenants: true, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err == nil {
		t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	}
	return n, err
}

func findProblem(ctx context.Context, n *holdfast.Node, kind problems.Kind) (p problems.Problem, found bool) {
	for _, p := range n.Problems(ctx).Problems {
		if p.Kind == kind {
			return p, true
		}
	}
	return p, false
}

func ignore(projection.Envelope[change]) error { return nil }

func TestIncompatibleProjection(t *testing.T) {
	complete := newShop(day, nil)
	totals := projection.New(projection.Config[change, projection.NoTx]{
		Name: "totals", Source: complete.Type, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[change]) error { return nil },
	})
	for _, test := range []struct {
		want     string
		entities []sharding.Entity
	}{
		{`"totals" (version 1) must set AllowGaps`, []sharding.Entity{complete, totals}},
		{`"totals" (version 1) must set AllowGaps`, []sharding.Entity{totals, complete}},
		{"", []sharding.Entity{plainShop(), totals}},
		{"", []sharding.Entity{complete, complete.view("list", ignore), complete.reaction("mail", ignore)}},
	} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			_, err := startAlone(t, l, memory.New(), test.entities...)
			if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

// A reused ID continues its numbering, so a view that is keyed by it and a follower that resumes miss nothing.
func TestReusedID(t *testing.T) {
	slowtest.Skip(t)
	s := newShop(time.Minute, nil)
	var db *sql.DB
	var lastSeq, items atomic.Int64
	skipping := s.view("sum", func(e projection.Envelope[change]) error {
		if int64(e.Seq) > lastSeq.Load() {
			lastSeq.Store(int64(e.Seq))
			items.Add(int64(e.Event.Add))
		}
		return nil
	})
	cfg := holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{s, skipping}}
	cfg.Handler = func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		api.Follow(m, "GET /carts/{id}", api.Events(s.Type, func(c cart) any { return c }, func(e persistence.Recorded[change]) any { return e.Event }))
		return m
	}
	cfg.Setup = func(ctx context.Context, env *holdfasttest.Env) (err error) {
		var view *projection.SQL
		db, view, err = env.OpenView(ctx)
		env.Config.Entities = append(env.Config.Entities, projection.New(projection.Config[change, *sql.Tx]{
			Name: "lines", Source: s.Type, View: view, AllowGaps: true, Schema: []string{`CREATE TABLE lines (cart TEXT, line BIGINT, PRIMARY KEY (cart, line))`},
			Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[change]) error {
				_, err := tx.ExecContext(ctx, `INSERT INTO lines VALUES ($1, $2)`, e.Entity, e.Seq)
				return err
			},
		}))
		return err
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		follower := c.Follow("/carts/a")
		for round := range 2 {
			for range 3 {
				_, err := s.change.Ask(c.Context(), c, "a", change{Add: 1})
				check(c, err)
			}
			follower.Await(func(e holdfasttest.Event) bool { return e.ID == fmt.Sprint(4*round+3) })
			follower.Await(func(e holdfasttest.Event) bool {
				return e.ID == fmt.Sprint(4*round+4) && strings.Contains(e.Data, `"Expired":true`)
			})
			for i := range 3 { // the follower has to resume
				c.Replace(i)
			}
		}

		pass(10 * time.Second)
		var lines int
		check(c, db.QueryRowContext(c.Context(), `SELECT count(*) FROM lines`).Scan(&lines))
		if lines != 8 || items.Load() != 6 {
			c.Errorf("the views have %d lines and %d items, want 8 and 6", lines, items.Load())
		}
	})
}

// cluster has three complete nodes whose clocks a test can set.
type cluster struct {
	*rig.Rig

	offsets [3]atomic.Int64
}

func startCluster(t *testing.T, seed uint64, store journal.Journal, entities ...sharding.Entity) *cluster {
	t.Helper()
	c := &cluster{}
	c.Rig = rig.New(rig.Config{
		Seed: seed, Store: store,
		Node: func(*rig.Process) holdfast.Config {
			return holdfast.Config{Cluster: "shop", AppVersion: "1.0.0", Entities: entities, Logger: slog.New(slog.DiscardHandler)}
		},
		Dependencies: func(p *rig.Process, e *environment.Dependencies) {
			e.Now = func() time.Time { return time.Now().Add(time.Duration(c.offsets[p.Place.Index].Load())) }
			e.Check = func(problem error) { t.Error(problem) }
		},
	})
	c.awaitLive(t)
	return c
}

func (c *cluster) awaitLive(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if err := c.Live(ctx); err != nil {
		c.Close()
		t.Fatal(err)
	}
}

func (c *cluster) node(i int) *holdfast.Node { return c.Places()[i].Now().Node() }

func TestWrongClock(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		s, store, ids := newShop(time.Minute, nil), memory.New(), names("cart", 100)
		c := startCluster(t, 1, store, s)
		defer c.Close()
		s.add(t, c.node(0), ids...)
		c.offsets[1].Store(int64(day))
		pass(2 * time.Minute)
		s.want(t, store, false, ids...)
		_, reported := findProblem(t.Context(), c.node(0), problems.ClockWrong)
		if got := c.node(2).Problems(t.Context()).Expiries; !reported || len(got) != 1 || !strings.Contains(got[0].Obstacle, "clocks") || got[0].LagSeconds < 50 {
			t.Errorf("got %+v and clock-wrong = %v, want the clocks as the obstacle", got, reported)
		}

		c.offsets[1].Store(0)
		pass(30 * time.Second)
		s.want(t, store, true, ids...)
		if got := c.node(2).Problems(t.Context()).Expiries; got[0].Expired != 100 || got[0].Obstacle != "" || time.Since(got[0].Reached) > 70*time.Second {
			t.Errorf("got %+v, want 100 expired entities and no delay", got)
		}
	})
}

func TestHeldWork(t *testing.T) {
	slowtest.Skip(t)
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		ctx, s, jobs, store := t.Context(), newShop(time.Minute, nil), newJobs(time.Minute), memory.New()
		run := func(f func(n *holdfast.Node)) {
			n, err := startAlone(t, l, store, s, jobs) //nolint:contextcheck // uses the test's context
			check(t, err)
			f(n)
			check(t, n.Shutdown(ctx))
		}
		run(func(n *holdfast.Node) {
			s.add(t, n, "acme/a") //nolint:contextcheck // uses the test's context
			_, err := jobs.Run(ctx, n, "acme/a", 0)
			check(t, err)
		})
		check(t, archive.Hold(ctx, store))
		run(func(n *holdfast.Node) {
			pass(6 * time.Minute)
			if got := n.Problems(ctx).Expiries; len(got) != 1 || !strings.Contains(got[0].Obstacle, "held") {
				t.Errorf("got %+v, want the hold as the obstacle", got)
			}
		})
		s.want(t, store, false, "acme/a")
		wantJobs(t, store, false, "acme/a")
		_, err := archive.Resume(ctx, store)
		check(t, err)
		run(func(*holdfast.Node) { pass(6 * time.Minute) })
		s.want(t, store, true, "acme/a")
		wantJobs(t, store, true, "acme/a")
	})
}

func TestProblemAndMetrics(t *testing.T) {
	slowtest.Skip(t)
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		var repaired atomic.Bool
		s := newShop(time.Minute, func(c cart) bool {
			if c.Items > 1 && !repaired.Load() {
				panic(errPlanned)
			}
			return true
		})
		n, err := startAlone(t, l, memory.New(), s)
		check(t, err)
		s.add(t, n, "good", "secret-id", "secret-id")
		pass(22 * time.Minute)
		p, found := findProblem(t.Context(), n, problems.ExpiryDelayed)
		if public := fmt.Sprint(p.ForStrangers(), n.Problems(t.Context()).Expiries); !found || !strings.Contains(p.Cause, "cart/secret-id") || strings.Contains(public, "secret-id") {
			t.Errorf("got %+v, want a problem that identifies the entity only in its cause", p)
		}

		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.ManagementAddr()+"/metrics", nil)
		check(t, err)
		request.Close = true
		response, err := l.Client().Do(request)
		check(t, err)
		text, err := io.ReadAll(response.Body)
		check(t, err)
		check(t, response.Body.Close())
		for _, want := range []string{`expired_total{holdfast_entity_type="cart"} 1`, `postponed{holdfast_entity_type="cart"} 1`, `lag_seconds{holdfast_entity_type="cart"} 0`} {
			if !strings.Contains(string(text), "holdfast_expiry_"+want) {
				t.Errorf("the metrics lack holdfast_expiry_%s", want)
			}
		}

		repaired.Store(true)
		pass(time.Minute)
		if p, found := findProblem(t.Context(), n, problems.ExpiryDelayed); found {
			t.Errorf("got %+v after the repair", p)
		}
	})
}
