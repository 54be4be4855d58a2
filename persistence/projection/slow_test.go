package projection_test

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

func TestBlockedHandlersDelayNoOtherSlice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dead = 10 // slices
		l := newLedger(t, memory.New())
		var fine atomic.Int64
		b := bind(t, projection.Config[Deposited, projection.NoTx]{
			Name: "webhooks", Source: newAccounts(), View: projection.Idempotent(l.store),
			Handle: func(ctx context.Context, _ projection.NoTx, e projection.Envelope[Deposited]) error {
				if e.Slice < dead { // the customer's server takes the connection and says nothing
					<-ctx.Done()
					return ctx.Err()
				}
				fine.Add(1)
				return nil
			},
		}, l.store, persistence.BindOptions{})
		p := start(t, b, process(0, 1, 1))
		for range 10 {
			for slice := range journal.Slices {
				l.deposit(inSlice(slice), 1)
			}
			time.Sleep(5 * time.Second)
			if got, want := fine.Swap(0), int64(journal.Slices-dead); got != want {
				t.Errorf("got %d of %d events within 5 s", got, want)
			}
		}
		p.end(t)
	})
}

func TestHungHandlerReleasesSQLite(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	type attempt struct{ began, ended time.Time }
	attempts := make(chan attempt, 100)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Timeout: 300 * time.Millisecond,
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if e.Slice != 0 {
				return addTotal(ctx, tx, e)
			}
			began := time.Now()
			<-ctx.Done()
			attempts <- attempt{began, time.Now()}
			return ctx.Err()
		},
	}), l.store, persistence.BindOptions{})
	p := start(t, b, process(0, 1, 1))
	l.deposit(inSlice(0), 1)
	last := <-attempts
	for range 4 { // the first ones find out that it is this event
		next := <-attempts
		if took, pause := last.ended.Sub(last.began), next.began.Sub(last.ended); pause >= 8*took {
			p.end(t)
			return
		}
		last = next
	}
	t.Error("got attempts without pauses, want each followed by one that is at least 8 times as long")
	p.end(t)
}
