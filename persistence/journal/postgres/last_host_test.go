//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// firstDials is a Login that records the port which the latest connection has tried first.
type firstDials struct{ port atomic.Value }

func (f *firstDials) BeforeConnect(_ context.Context, cc *pgx.ConnConfig) error {
	var dialed atomic.Bool
	dial := cc.DialFunc
	cc.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !dialed.Swap(true) {
			f.port.Store(portOf(addr))
		}
		return dial(ctx, network, addr)
	}
	return nil
}

func portOf(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

// New connections do not wait for a frozen host, and return to it when the other one freezes.
func TestFrozenHostIsTriedLast(t *testing.T) {
	hosts := []*proxy{startProxy(t), startProxy(t)}
	url := fmt.Sprintf("postgres://holdfast@%s,localhost:%s/postgres?target_session_attrs=read-write", hosts[0].l.Addr(), portOf(hosts[1].l.Addr().String()))
	var dials firstDials
	s := closing(t, open(t, postgres.Config{URL: url, Schema: freshSchema(t), Login: &dials, IdleTimeout: time.Millisecond}))

	for i, frozen := range hosts {
		ready := hosts[1-i]
		ready.forget()
		frozen.freeze()
		waittest.Until(t, "a connection that starts with the ready host", func() bool {
			return readable(s) && dials.port.Load() == portOf(ready.l.Addr().String())
		})
	}
}

// Skipping a frozen primary must not keep a node from marking it when it returns.
func TestSkippedFormerPrimaryIsMarked(t *testing.T) {
	db1 := another(t, nil)
	succeed(t, open(t, postgres.Config{URL: urlOf(db1)}).Close())
	db2 := standbyOf(t, db1)
	succeed(t, promote(db2))

	first := startProxy(t)
	first.lead(db1.Addr())
	first.freeze()
	url := fmt.Sprintf("postgres://holdfast@%s,%s/postgres?sslmode=disable&target_session_attrs=read-write", first.l.Addr(), db2.Addr())
	s := closing(t, open(t, postgres.Config{URL: url}))
	succeed(t, s.CheckPromotion(t.Context(), 0))

	first.forget()
	former := closing(t, open(t, postgres.Config{URL: urlOf(db1)}))
	waittest.Until(t, "a possible loss on the former primary", func() bool {
		s.CloseWorkConns()
		return readable(s) && lossOf(t, former).Possible
	})
}

// Without target_session_attrs, the first host may be the preferred route to the same server.
func TestHostOrderIsKeptByDefault(t *testing.T) {
	first := startProxy(t)
	var dials firstDials
	view, err := postgres.OpenView(postgres.Config{URL: fmt.Sprintf("postgres://holdfast@%s,%s/postgres", first.l.Addr(), server.Addr()), Login: &dials})
	succeed(t, err, first.l.Close())
	view.SetMaxIdleConns(0)

	succeed(t, view.PingContext(t.Context()), view.PingContext(t.Context()), view.Close())
	if got, want := dials.port.Load(), portOf(first.l.Addr().String()); got != want {
		t.Errorf("got port %v first, want %v", got, want)
	}
}
