package main

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// keepIdle is the time after its last message at which a session is erased.
const keepIdle = 30 * 24 * time.Hour

var db *sql.DB

// Summary is a session in a list. Updated is the time of the user's last message, in Unix seconds.
type Summary struct {
	Name    string `json:"name"`
	Title   string `json:"title"`
	Status  string `json:"status"`
	Updated int64  `json:"updated"`
}

func listing(view *projection.SQL) sharding.Entity {
	return projection.New(projection.Config[event, *sql.Tx]{
		Name: "listing", Source: sessions, View: view, Handle: summarize,
		Schema:  []string{`CREATE TABLE summaries (id TEXT PRIMARY KEY, owner TEXT, name TEXT, title TEXT, status TEXT, updated BIGINT)`},
		Indexes: []string{`CREATE INDEX summaries_of_owner ON summaries (owner, updated)`},
		Reset: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, `DELETE FROM summaries`)
			return err
		},
	})
}

func summarize(ctx context.Context, tx *sql.Tx, e projection.Envelope[event]) (err error) {
	status := ""
	switch event := e.Event.(type) {
	case asked:
		owner, title := userOf(e.Entity), []rune(strings.ReplaceAll(event.Text, "\x00", " ")) // PostgreSQL rejects U+0000
		_, err = tx.ExecContext(ctx, `INSERT INTO summaries VALUES ($1, $2, $3, $4, 'replying', $5)
			ON CONFLICT (id) DO UPDATE SET status = 'replying', updated = excluded.updated`,
			e.Entity, owner, strings.TrimPrefix(e.Entity, owner+"/"), string(title[:min(len(title), 60)]), e.Time.Unix())
	case erased:
		_, err = tx.ExecContext(ctx, `DELETE FROM summaries WHERE id = $1`, e.Entity)
	case said:
		if event.Message.Call != nil {
			status = "needs approval"
		}
	case decided:
		status = "replying"
	case ended:
		status = event.Status
	}

	if status != "" {
		_, err = tx.ExecContext(ctx, `UPDATE summaries SET status = $1 WHERE id = $2`, status, e.Entity)
	}
	return err
}

func listSessions(ctx context.Context, _ sharding.Router, _ string, _ struct{}) ([]Summary, error) {
	return api.Rows[Summary](db.QueryContext(ctx,
		`SELECT name, title, status, updated FROM summaries WHERE owner = $1 ORDER BY updated DESC, id LIMIT 100`, me(ctx)))
}

// nightly starts a workflow that erases the idle sessions of all tenants.
func nightly(cron string) sharding.Entity {
	return schedule.New("nightly", cron, "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		return sweeps.Start(ctx, r, due.Format(time.RFC3339), sweep{IdleSince: due.Add(-keepIdle).Unix()})
	})
}

// sweep selects the next sessions to erase. After is the ID of the last one of the previous round.
type sweep struct {
	IdleSince int64
	After     string
}

var sweeps = workflow.New("sweep", func(ctx context.Context, w *workflow.Run, s sweep) (struct{}, error) {
	ids, err := workflow.Step(ctx, w, "select", func(ctx context.Context) ([]string, error) {
		return api.Rows[string](db.QueryContext(ctx, `SELECT id FROM summaries WHERE updated < $1 AND id > $2 ORDER BY id LIMIT 100`, s.IdleSince, s.After))
	})
	if err == nil {
		err = eraseSessions(ctx, w, ids)
	}
	if err != nil || len(ids) == 0 {
		return struct{}{}, err
	}
	return struct{}{}, workflow.Again(sweep{s.IdleSince, ids[len(ids)-1]})
})
