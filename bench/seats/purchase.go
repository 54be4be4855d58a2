package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
)

// purchase records a purchase and runs its steps. If the process crashes, work resumes them.
func purchase(r *http.Request, w wish) (ticket, error) {
	id := r.PathValue("id")
	made, err := db.Exec(r.Context(), `INSERT INTO purchase (id, wish) VALUES ($1, $2) ON CONFLICT DO NOTHING`, id, w)
	if err == nil && made.RowsAffected() == 1 {
		err = advance(r.Context(), id)
	}
	if err != nil {
		return ticket{}, err
	}
	return result(r.Context(), id)
}

// result waits until a purchase has finished.
func result(ctx context.Context, id string) (t ticket, err error) {
	for {
		var stage, refused string
		if err := db.QueryRow(ctx, `SELECT stage, error FROM purchase WHERE id = $1`, id).Scan(&stage, &refused); err != nil {
			return t, orNone(err, errNoPurchase)
		}
		switch stage {
		case "done":
			err := db.QueryRow(ctx, `SELECT show, seats, price FROM ticket WHERE purchase = $1`, id).Scan(&t.Show, &t.Seats, &t.Price)
			return t, orNone(err, errNoCustomer) // erased since
		case "failed":
			no := &rejection{}
			return t, errors.Join(json.Unmarshal([]byte(refused), no), no)
		}

		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return t, &rejection{202, "pending", stage}
		}
	}
}

// advance does the steps of a purchase. Each may run again after a crash, so each has a key.
func advance(ctx context.Context, id string) error {
	for {
		var w wish
		var stage string
		if err := db.QueryRow(ctx, `SELECT wish, stage FROM purchase WHERE id = $1`, id).Scan(&w, &stage); err != nil {
			return err
		}

		next, err := step(ctx, id, w, stage)
		if no, ok := errors.AsType[*rejection](err); ok && stage != "failing" {
			text, _ := json.Marshal(no) //nolint:errchkjson // strings and integers always encode
			_, err = db.Exec(ctx, `UPDATE purchase SET stage = 'failing', error = $2 WHERE id = $1`, id, string(text))
			if err != nil {
				return err
			}
			continue
		}
		if err != nil || next == "" {
			return err
		}
		if _, err := db.Exec(ctx, `UPDATE purchase SET stage = $2 WHERE id = $1 AND stage = $3`, id, next, stage); err != nil {
			return err
		}
	}
}

func step(ctx context.Context, id string, w wish, stage string) (next string, err error) {
	switch stage {
	case "begun":
		var known bool
		if err := db.QueryRow(ctx, `SELECT EXISTS (SELECT 1 FROM customer WHERE id = $1)`, w.Customer).Scan(&known); err != nil {
			return "", err
		} else if !known {
			return "", errNoCustomer
		}
		w.Hold = id
		_, err := reserve(ctx, w)
		return "held", err
	case "held":
		var price int
		if err := db.QueryRow(ctx, `SELECT price FROM hold WHERE id = $1`, id).Scan(&price); err != nil {
			return "", orNone(err, errExpired)
		}
		state, err := post(ctx, "/charges/"+id, map[string]any{"customer": w.Customer, "cents": price})
		return state, err // paid, declined or pending
	case "declined":
		return "", errDeclined
	case "paid":
		return "sold", pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			made, err := tx.Exec(ctx, `WITH h AS (DELETE FROM hold WHERE id = $1 RETURNING *) INSERT INTO ticket SELECT id, $2, show, seats, price FROM h`, id, w.Customer)
			if err == nil && made.RowsAffected() == 0 {
				err = errExpired
			}
			return err
		})
	case "sold":
		var email string
		err := db.QueryRow(ctx, `SELECT email FROM customer WHERE id = $1`, w.Customer).Scan(&email)
		if err == nil {
			_, err = post(ctx, "/mails", map[string]any{"to": email, "ticket": id})
		}
		return "done", orNone(err, nil)
	case "failing":
		if _, err := post(ctx, "/refunds/"+id, nil); err != nil {
			return "", err
		}
		return "failed", release(ctx, id)
	}
	return "", nil // pending, or over
}

func post(ctx context.Context, path string, in any) (state string, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return "", err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, *provider+path, bytes.NewReader(body))
	if err != nil {
		return "", err
	}

	r.Header.Set("Idempotency-Key", path)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the provider says %s", resp.Status)
	}

	var said struct{ State string }
	err = json.NewDecoder(resp.Body).Decode(&said)
	return said.State, err
}

func onChargeResult(r *http.Request, said struct{ State string }) (struct{}, error) {
	_, err := db.Exec(r.Context(), `UPDATE purchase SET stage = $2 WHERE id = $1 AND stage = 'pending'`, r.PathValue("id"), said.State)
	if err == nil {
		err = advance(r.Context(), r.PathValue("id"))
	}
	return struct{}{}, err
}

// work releases expired holds, and resumes interrupted purchases.
func work(ctx context.Context) {
	for range time.Tick(time.Second) {
		rows, _ := db.Query(ctx, `SELECT id FROM hold WHERE until < now() LIMIT 100`)
		expired, err := pgx.CollectRows(rows, pgx.RowTo[string])
		for _, id := range expired {
			err = errors.Join(err, release(ctx, id))
		}
		rows, _ = db.Query(ctx, `UPDATE purchase SET due = now() + interval '30 seconds' WHERE id IN (
			SELECT id FROM purchase WHERE due < now() AND stage NOT IN ('done', 'failed') LIMIT 10 FOR UPDATE SKIP LOCKED) RETURNING id`)
		open, err2 := pgx.CollectRows(rows, pgx.RowTo[string])
		for _, id := range open {
			err2 = errors.Join(err2, advance(ctx, id))
		}
		if err := errors.Join(err, err2); err != nil {
			log.Print(err)
		}
	}
}
