package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// importCmd is the command "import".
type importCmd struct {
	From    string   `arg:"--from,required" help:"URL of Pekko's PostgreSQL database."`
	Replace []string `arg:"--replace" help:"Persistence IDs of entities that were imported wrongly."`
}

func (c *importCmd) run(ctx context.Context, node *holdfast.Node, stdout io.Writer) error {
	source, err := open.View(c.From)
	if err != nil {
		return err
	}
	defer source.Close() //nolint:errcheck // it was only read

	events, eventsErr := persistence.Import(ctx, node, accounts, read(ctx, source, selectAccounts, c.Replace, convertAccount))
	states, statesErr := persistence.Import(ctx, node, customers, read(ctx, source, selectCustomers, c.Replace, convertCustomer))
	_, err = fmt.Fprintf(stdout, "added %d events and %d states\n", events, states)
	return errors.Join(eventsErr, statesErr, err)
}

// read converts the rows of a query into records. A single query sees a consistent journal even while Pekko writes to it.
func read[E any](
	ctx context.Context, source *sql.DB, query string, replace []string, convert func(manifest string, payload []byte) (E, error),
) iter.Seq2[persistence.Imported[E], error] {
	return func(yield func(persistence.Imported[E], error) bool) {
		rows, err := source.QueryContext(ctx, query)
		if err != nil {
			yield(persistence.Imported[E]{}, err)
			return
		}
		defer rows.Close() //nolint:errcheck // rows.Err has the error that matters

		for rows.Next() {
			var (
				record       persistence.Imported[E]
				id, manifest string
				millis       int64
				payload      []byte
			)
			if err := rows.Scan(&id, &record.Seq, &millis, &manifest, &payload, &record.Start); err != nil {
				yield(record, err)
				return
			}
			event, err := convert(manifest, payload)
			if err != nil {
				yield(record, fmt.Errorf("%s, number %d: %w", id, record.Seq, err))
				return
			}

			_, record.ID, _ = strings.Cut(id, "|")
			record.Time, record.Events, record.Replace = time.UnixMilli(millis), []E{event}, slices.Contains(replace, id)
			if !yield(record, nil) {
				return
			}
		}
		if err := rows.Err(); err != nil {
			yield(persistence.Imported[E]{}, err)
		}
	}
}
