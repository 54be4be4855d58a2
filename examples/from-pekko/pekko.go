package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"math/big"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
)

// selectRecords reads the tables of Pekko Persistence JDBC. If an account's first events have been deleted, it starts with
// the oldest snapshot that the remaining events continue. The schema is explicit because Holdfast also has a table "snapshot".
const selectRecords = `
WITH start AS (
	SELECT s.persistence_id, min(s.sequence_number) AS seq
	FROM public.snapshot s
	WHERE NOT EXISTS (SELECT 1 FROM public.event_journal WHERE persistence_id = s.persistence_id AND sequence_number = 1 AND NOT deleted)
		AND s.sequence_number >= coalesce(
			(SELECT min(sequence_number) - 1 FROM public.event_journal WHERE persistence_id = s.persistence_id AND NOT deleted),
			(SELECT max(sequence_number) FROM public.snapshot WHERE persistence_id = s.persistence_id))
	GROUP BY s.persistence_id
)
SELECT s.persistence_id, s.sequence_number, s.created, s.snapshot_ser_manifest, s.snapshot_payload
FROM public.snapshot s JOIN start ON start.persistence_id = s.persistence_id AND start.seq = s.sequence_number
WHERE s.persistence_id LIKE 'Account|%'
UNION ALL
SELECT e.persistence_id, e.sequence_number, e.write_timestamp, e.event_ser_manifest, e.event_payload
FROM public.event_journal e LEFT JOIN start ON start.persistence_id = e.persistence_id
WHERE e.persistence_id LIKE 'Account|%' AND NOT e.deleted AND e.sequence_number > coalesce(start.seq, 0)
ORDER BY 1, 2`

// readPekko yields the histories of all accounts. A single query sees a consistent journal even while Pekko writes to it.
func readPekko(ctx context.Context, source *sql.DB) iter.Seq2[persistence.Imported[Event], error] {
	return func(yield func(persistence.Imported[Event], error) bool) {
		rows, err := source.QueryContext(ctx, selectRecords)
		if err != nil {
			yield(persistence.Imported[Event]{}, err)
			return
		}
		defer rows.Close() //nolint:errcheck // rows.Err has the error that matters

		for rows.Next() {
			if !yield(scanRecord(rows)) {
				return
			}
		}
		if err := rows.Err(); err != nil {
			yield(persistence.Imported[Event]{}, err)
		}
	}
}

func scanRecord(rows *sql.Rows) (record persistence.Imported[Event], err error) {
	var (
		id, manifest string
		seq, millis  int64
		payload      []byte
	)
	if err := rows.Scan(&id, &seq, &millis, &manifest, &payload); err != nil {
		return record, err
	}
	event, err := convert(manifest, payload)
	if err != nil {
		return record, fmt.Errorf("%s, number %d: %w", id, seq, err)
	}

	_, isSnapshot := event.(CarriedOver)
	return persistence.Imported[Event]{
		ID: strings.TrimPrefix(id, "Account|"), Seq: uint64(seq), Time: time.UnixMilli(millis),
		Events: []Event{event}, Start: isSnapshot,
	}, nil
}

// convert does the work of Jackson and of the event adapter. The manifest is the name of the Java class.
func convert(manifest string, payload []byte) (Event, error) {
	switch manifest {
	case "Account$Deposited":
		return decode[Deposited](payload)
	case "Account$Withdrawn":
		return decode[Withdrawn](payload)
	case "Account$Credited":
		old, err := decode[credited](payload)
		if err != nil {
			return nil, err
		}
		return old.upcast()
	case "Account$State":
		state, err := decode[struct{ Balance, Entries int64 }](payload)
		return CarriedOver{state.Balance}, err
	}
	return nil, fmt.Errorf("unknown manifest %q", manifest)
}

// credited is a deposit of the bank's first release.
type credited struct {
	Euros json.Number
	Text  string
}

// upcast avoids floating point, which would lose cents.
func (c credited) upcast() (Event, error) {
	amount, ok := new(big.Rat).SetString(c.Euros.String())
	if !ok || !amount.Mul(amount, big.NewRat(100, 1)).IsInt() || !amount.Num().IsInt64() {
		return nil, fmt.Errorf("euros must be a whole number of cents; got %q", c.Euros)
	}
	return Deposited{amount.Num().Int64(), c.Text}, nil
}

// decode reads a payload of the serializer jackson-json, which compresses large ones. An unknown field is an error, because
// its data would be lost.
func decode[T any](payload []byte) (v T, err error) {
	var r io.Reader = bytes.NewReader(payload)
	if bytes.HasPrefix(payload, []byte("\x1f\x8b")) {
		if r, err = gzip.NewReader(r); err != nil {
			return v, err
		}
	}

	d := json.NewDecoder(r)
	d.DisallowUnknownFields()
	err = d.Decode(&v)
	return v, err
}
