// Command seats implements the routes of examples/seats as a conventional service that keeps all state in PostgreSQL.
// BenchmarkSeats compares the two.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const schema = `
CREATE TABLE IF NOT EXISTS show (id TEXT PRIMARY KEY, name TEXT NOT NULL, price INT NOT NULL, seats INT NOT NULL, free INT NOT NULL);
CREATE TABLE IF NOT EXISTS seat (show TEXT, no INT, by TEXT NOT NULL DEFAULT '', PRIMARY KEY (show, no));
CREATE INDEX IF NOT EXISTS seat_free ON seat (show, no) WHERE by = '';
CREATE TABLE IF NOT EXISTS hold (id TEXT PRIMARY KEY, show TEXT NOT NULL, seats INT[] NOT NULL, price INT NOT NULL, until TIMESTAMPTZ NOT NULL);
CREATE TABLE IF NOT EXISTS customer (id TEXT PRIMARY KEY, name TEXT NOT NULL, email TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS ticket (purchase TEXT PRIMARY KEY, customer TEXT NOT NULL, show TEXT NOT NULL, seats INT[] NOT NULL, price INT NOT NULL);
CREATE TABLE IF NOT EXISTS purchase (id TEXT PRIMARY KEY, wish JSONB NOT NULL, stage TEXT NOT NULL DEFAULT 'begun', error TEXT NOT NULL DEFAULT '',
	due TIMESTAMPTZ NOT NULL DEFAULT now() + interval '30 seconds');
CREATE INDEX IF NOT EXISTS purchase_due ON purchase (due) WHERE stage NOT IN ('done', 'failed');`

var (
	addr     = flag.String("http", "127.0.0.1:8080", "where the service listens")
	store    = flag.String("store", "", "URL of PostgreSQL")
	provider = flag.String("provider", "http://127.0.0.1:8090", "payment provider")
	db       *pgxpool.Pool
)

// rejection is an error response, with its HTTP status.
type rejection struct {
	Status int    `json:"status"`
	Code   string `json:"code"`
	Detail string `json:"detail,omitempty"`
}

func (r *rejection) Error() string { return r.Code + ": " + r.Detail }

var (
	errNoShow     = &rejection{404, "no-such-show", ""}
	errNoCustomer = &rejection{404, "no-such-customer", ""}
	errNoPurchase = &rejection{404, "no-such-purchase", ""}
	errExpired    = &rejection{409, "hold-expired", ""}
	errDeclined   = &rejection{402, "card-declined", ""}
)

func main() {
	flag.Parse()
	ctx := context.Background()
	var err error
	if db, err = pgxpool.New(ctx, *store); err != nil {
		log.Fatal(err)
	}
	if _, err = db.Exec(ctx, schema); err != nil {
		log.Fatal(err)
	}

	go work(ctx)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /shows", serve(search))
	mux.HandleFunc("PUT /shows/{id}", serve(openShow))
	mux.HandleFunc("GET /shows/{id}", serve(describe))
	mux.HandleFunc("GET /shows/{id}/seats", serve(plan))
	mux.HandleFunc("POST /shows/{id}/holds", serve(func(r *http.Request, w wish) (hold, error) {
		w.Show = r.PathValue("id")
		return reserve(r.Context(), w)
	}))
	mux.HandleFunc("DELETE /shows/{id}/holds/{hold}", serve(func(r *http.Request, _ struct{}) (struct{}, error) {
		return struct{}{}, release(r.Context(), r.PathValue("hold"))
	}))
	mux.HandleFunc("PUT /customers/{id}", serve(register))
	mux.HandleFunc("GET /customers/{id}", serve(readCustomer))
	mux.HandleFunc("DELETE /customers/{id}", serve(erase))
	mux.HandleFunc("PUT /purchases/{id}", serve(purchase))
	mux.HandleFunc("GET /purchases/{id}", serve(func(r *http.Request, _ struct{}) (ticket, error) { return result(r.Context(), r.PathValue("id")) }))
	mux.HandleFunc("POST /payments/{id}", serve(onChargeResult))
	log.Fatal((&http.Server{Addr: *addr, Handler: mux, ReadHeaderTimeout: 5 * time.Second}).ListenAndServe())
}

func serve[Q, R any](f func(r *http.Request, q Q) (R, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		var q Q
		var out any
		err := error(nil)
		if r.Method == http.MethodPut || r.Method == http.MethodPost {
			dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<10))
			dec.DisallowUnknownFields()
			if bad := dec.Decode(&q); bad != nil {
				err = &rejection{400, "bad-body", bad.Error()}
			}
		}

		if err == nil {
			out, err = f(r.WithContext(ctx), q)
		}
		status := http.StatusOK
		if err != nil {
			no, ok := errors.AsType[*rejection](err)
			if !ok {
				log.Print(err)
				no = &rejection{500, "internal", ""}
			}
			status, out = no.Status, no
		}

		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(out)
	}
}

type show struct {
	Show  string `json:"show,omitempty"`
	Name  string `json:"name"`
	Price int    `json:"price"`
	Seats int    `json:"seats"`
	Free  int    `json:"free"`
}

func openShow(r *http.Request, s show) (show, error) {
	if s.Name == "" || s.Price <= 0 || s.Seats < 1 || s.Seats > 20_000 {
		return s, &rejection{422, "bad-show", "it needs a name, a price and 1 to 20000 seats"}
	}
	ctx := r.Context()
	err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		made, err := tx.Exec(ctx, `INSERT INTO show VALUES ($1, $2, $3, $4, $4) ON CONFLICT DO NOTHING`, r.PathValue("id"), s.Name, s.Price, s.Seats)
		if err == nil && made.RowsAffected() == 1 {
			_, err = tx.Exec(ctx, `INSERT INTO seat SELECT $1, generate_series(1, $2)`, r.PathValue("id"), s.Seats)
		}
		return err
	})
	if err != nil {
		return s, err
	}

	now, err := describe(r, struct{}{})
	if err == nil && (now.Name != s.Name || now.Price != s.Price || now.Seats != s.Seats) {
		err = &rejection{409, "show-exists", ""}
	}
	return now, err
}

func describe(r *http.Request, _ struct{}) (s show, err error) {
	err = db.QueryRow(r.Context(), `SELECT name, price, seats, free FROM show WHERE id = $1`, r.PathValue("id")).Scan(&s.Name, &s.Price, &s.Seats, &s.Free)
	return s, orNone(err, errNoShow)
}

func orNone(err, none error) error {
	if errors.Is(err, pgx.ErrNoRows) {
		return none
	}
	return err
}

func plan(r *http.Request, _ struct{}) ([]string, error) {
	rows, _ := db.Query(r.Context(), `SELECT by FROM seat WHERE show = $1 ORDER BY no`, r.PathValue("id"))
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

func search(r *http.Request, _ struct{}) ([]show, error) {
	rows, _ := db.Query(r.Context(), `SELECT id AS show, name, price, seats, free FROM show WHERE name ILIKE '%' || $1 || '%' ORDER BY free DESC, id LIMIT 100`, r.FormValue("q"))
	return pgx.CollectRows(rows, pgx.RowToStructByPos[show])
}

type wish struct {
	Hold     string `json:"hold,omitempty"`
	Customer string `json:"customer,omitempty"`
	Show     string `json:"show,omitempty"`
	Seats    []int  `json:"seats,omitempty"`
	Count    int    `json:"count,omitempty"`
}

type hold struct {
	ID    string    `json:"id"`
	Seats []int     `json:"seats"`
	Price int       `json:"price"`
	Until time.Time `json:"until"`
}

// reserve holds seats. It is idempotent for each hold ID.
func reserve(ctx context.Context, w wish) (h hold, err error) {
	err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		var price, free int
		if err := tx.QueryRow(ctx, `SELECT price, free FROM show WHERE id = $1 FOR UPDATE`, w.Show).Scan(&price, &free); err != nil {
			return orNone(err, errNoShow)
		}
		err := tx.QueryRow(ctx, `SELECT id, seats, price, until FROM hold WHERE id = $1`, w.Hold).Scan(&h.ID, &h.Seats, &h.Price, &h.Until)
		if !errors.Is(err, pgx.ErrNoRows) {
			return err
		}

		query, arg, want := `SELECT no FROM seat WHERE show = $1 AND by = '' AND no = ANY($2)`, any(w.Seats), len(w.Seats)
		if want == 0 {
			query, arg, want = `SELECT no FROM seat WHERE show = $1 AND by = '' ORDER BY no LIMIT $2`, w.Count, w.Count
		}
		rows, _ := tx.Query(ctx, query, w.Show, arg)
		seats, err := pgx.CollectRows(rows, pgx.RowTo[int])
		if err != nil {
			return err
		}
		if len(seats) == 0 || len(seats) < want {
			return &rejection{409, "seats-taken", fmt.Sprintf("%d seats are free", free)}
		}

		h = hold{w.Hold, seats, len(seats) * price, time.Now().Add(10 * time.Minute)}
		b := &pgx.Batch{}
		b.Queue(`UPDATE seat SET by = $1 WHERE show = $2 AND no = ANY($3)`, h.ID, w.Show, seats)
		b.Queue(`UPDATE show SET free = free - $1 WHERE id = $2`, len(seats), w.Show)
		b.Queue(`INSERT INTO hold VALUES ($1, $2, $3, $4, $5)`, h.ID, w.Show, seats, h.Price, h.Until)
		return tx.SendBatch(ctx, b).Close()
	})
	return h, err
}

func release(ctx context.Context, id string) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		var show string
		var seats []int
		err := tx.QueryRow(ctx, `DELETE FROM hold WHERE id = $1 RETURNING show, seats`, id).Scan(&show, &seats)
		if err != nil {
			return orNone(err, nil)
		}
		b := &pgx.Batch{}
		b.Queue(`UPDATE show SET free = free + $1 WHERE id = $2`, len(seats), show)
		b.Queue(`UPDATE seat SET by = '' WHERE show = $1 AND no = ANY($2)`, show, seats)
		return tx.SendBatch(ctx, b).Close()
	})
}

type ticket struct {
	Show  string `json:"show"`
	Seats []int  `json:"seats"`
	Price int    `json:"price"`
}

type customer struct {
	Name    string   `json:"name"`
	Email   string   `json:"email"`
	Tickets []ticket `json:"tickets,omitempty"`
}

func register(r *http.Request, c customer) (struct{}, error) {
	if c.Name == "" || c.Email == "" {
		return struct{}{}, &rejection{422, "name-and-email-needed", ""}
	}
	_, err := db.Exec(r.Context(), `INSERT INTO customer VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE SET name = $2, email = $3`, r.PathValue("id"), c.Name, c.Email)
	return struct{}{}, err
}

func readCustomer(r *http.Request, _ struct{}) (c customer, err error) {
	if err := db.QueryRow(r.Context(), `SELECT name, email FROM customer WHERE id = $1`, r.PathValue("id")).Scan(&c.Name, &c.Email); err != nil {
		return c, orNone(err, errNoCustomer)
	}
	rows, _ := db.Query(r.Context(), `SELECT show, seats, price FROM ticket WHERE customer = $1`, r.PathValue("id"))
	c.Tickets, err = pgx.CollectRows(rows, pgx.RowToStructByPos[ticket])
	return c, err
}

func erase(r *http.Request, _ struct{}) (struct{}, error) {
	_, err := db.Exec(r.Context(), `WITH t AS (DELETE FROM ticket WHERE customer = $1) DELETE FROM customer WHERE id = $1`, r.PathValue("id"))
	return struct{}{}, err
}
