//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// listing is a node that lists projections without running them.
type listing []projection.Hosted

func (l listing) Projections() []projection.Hosted { return l }

func TestAwaitView(t *testing.T) {
	l := newLines(t, freshSchema(t))
	_, stop := l.follow()
	defer stop()
	p := projection.New(projection.Config[credited, *sql.Tx]{
		Name: "lines", Source: creditType(), View: projection.PostgreSQL(l.db),
		Handle: func(context.Context, *sql.Tx, projection.Envelope[credited]) error { return nil },
	})
	hosted, _ := p.BindStore(l.store, persistence.BindOptions{}).(projection.Hosted)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()

	for want := 1; want <= 20; want++ {
		id, got := fmt.Sprint(want%7), 0
		l.add(id, time.Now(), want%2 == 0)
		err := p.Await(ctx, listing{hosted}, id)
		if err == nil {
			err = l.db.QueryRowContext(ctx, "SELECT count(*) FROM line").Scan(&got)
		}
		if err != nil || got != want {
			t.Fatalf("got %d rows, %v, want %d", got, err, want)
		}
	}
}
