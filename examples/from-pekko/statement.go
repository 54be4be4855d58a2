package main

import (
	"context"
	"database/sql"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// Line is a line of an account's statement.
type Line struct {
	Time  time.Time `json:"time"`
	Cents int64     `json:"cents"`
	Text  string    `json:"text"`
}

// db is the database of the views. It is opened when the node starts.
var db *sql.DB

func newStatements(view *projection.SQL) *projection.Projection[Event, *sql.Tx] {
	return projection.New(projection.Config[Event, *sql.Tx]{
		Name: "statements", Source: accounts, View: view,
		Schema: []string{`CREATE TABLE statement (
			account TEXT, seq BIGINT, time TIMESTAMPTZ, cents BIGINT, text TEXT, PRIMARY KEY (account, seq))`},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Event]) error {
			entry := e.Event.entry()
			_, err := tx.ExecContext(ctx, `INSERT INTO statement VALUES ($1, $2, $3, $4, $5)`,
				e.Entity, e.Seq, e.Time.UTC(), entry.Cents, entry.Text)
			return err
		},
		Reset: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, `DELETE FROM statement`)
			return err
		},
	})
}

func statement(ctx context.Context, _ sharding.Router, id string, _ struct{}) ([]Line, error) {
	lines, err := api.Rows[Line](db.QueryContext(ctx, `SELECT time, cents, text FROM statement WHERE account = $1 ORDER BY seq`, id))
	for i := range lines {
		lines[i].Time = lines[i].Time.UTC()
	}
	return lines, err
}
