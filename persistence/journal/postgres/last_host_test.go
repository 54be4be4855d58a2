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
