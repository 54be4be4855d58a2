// Planted is a correct service, unless its executable has the name of a mistake. None of the mistakes shows while the
// same three processes keep running and each client has its own account.
package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"hash/maphash"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type Account struct {
	Balance int `json:"balance"`
}

type Deposited struct{ Cents, Quantity int }

var (
	mistake = filepath.Base(os.Args[0])
	seed    = maphash.MakeSeed()

	accounts = persistence.NewType("account", apply)
	read     = persistence.Query(accounts, "read", func(a Account, _ struct{}) (Account, error) { return a, nil })
	deposit  = persistence.Handle(accounts, chooseMethodName(), decideDeposit, func(a Account) Account { return a })
	set      = persistence.Handle(accounts, "set",
		func(a Account, balance int) ([]Deposited, error) { return decideDeposit(a, balance-a.Balance) },
		func(a Account) Account { return a })
	receipts = workflow.New("receipt", sendReceipt)

	db        *sql.DB
	accessLog *os.File
	cache     sync.Map
)

func apply(a Account, e Deposited) Account {
	if mistake == "misread-events" { // earlier builds have stored no quantity
		e.Cents *= e.Quantity
	}
	return Account{a.Balance + e.Cents}
}

func decideDeposit(a Account, cents int) ([]Deposited, error) {
	if a.Balance+cents < 0 {
		return nil, sharding.Reject("not-enough-money")
	}
	if mistake == "misread-events" {
		return []Deposited{{Cents: cents, Quantity: 1}}, nil
	}
	return []Deposited{{Cents: cents}}, nil
}

func readAddAndWrite(ctx context.Context, r sharding.Router, id string, cents int) (Account, error) {
	a, err := read.Ask(ctx, r, id, struct{}{})
	if err != nil {
		return a, err
	}
	return set.Ask(ctx, r, id, a.Balance+cents)
}

func readThroughCache(ctx context.Context, r sharding.Router, id string, _ struct{}) (Account, error) {
	if a, ok := cache.Load(id); ok {
		return a.(Account), nil
	}

	a, err := read.Ask(ctx, r, id, struct{}{})
	if err == nil {
		cache.Store(id, a)
	}
	return a, err
}

func chooseMethodName() string {
	if mistake == "renamed-method" {
		return "credit"
	}
	return "deposit"
}

func hashKey(key string) string {
	if mistake == "seeded-keys" {
		return fmt.Sprint(maphash.String(seed, key))
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(key)))
}

func sendReceipt(ctx context.Context, w *workflow.Run, text string) (string, error) {
	if mistake == "unguarded-step" {
		if _, err := workflow.Step(ctx, w, "approve", func(context.Context) (bool, error) { return true, nil }); err != nil {
			return "", err
		}
	}

	rendered, err := workflow.Step(ctx, w, "render", func(context.Context) (string, error) {
		if mistake != "shared-file" {
			return text, nil
		}
		name := rand.Text()
		return name, os.WriteFile(filepath.Join(os.TempDir(), name), []byte(text), 0o600)
	})
	if err != nil {
		return "", err
	}
	if err := w.Sleep(ctx, 2*time.Second); err != nil {
		return "", err
	}

	return workflow.Step(ctx, w, "send", func(context.Context) (string, error) {
		if mistake != "shared-file" {
			return rendered, nil
		}
		content, err := os.ReadFile(filepath.Join(os.TempDir(), rendered))
		return string(content), err
	})
}

func sumStatement(ctx context.Context, _ sharding.Router, id string, _ struct{}) (a Account, err error) {
	err = db.QueryRowContext(ctx, `SELECT COALESCE(SUM(cents), 0) FROM statement WHERE account = $1`, id).Scan(&a.Balance)
	return a, err
}

func routes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()
	m.HandleFunc("POST /accounts", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"id":%q}`, rand.Text()) })
	if mistake == "stale-cache" {
		api.HandleFunc(m, "GET /accounts/{id}", readThroughCache)
	} else {
		api.Handle(m, "GET /accounts/{id}", read)
	}
	if mistake == "lost-update" {
		api.HandleFunc(m, "POST /accounts/{id}/deposits", readAddAndWrite)
	} else {
		api.Handle(m, "POST /accounts/{id}/deposits", deposit)
	}
	api.HandleFunc(m, "GET /statements/{id}", sumStatement)
	api.Workflow(m, "/receipts/{id}", receipts)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := fmt.Fprintln(accessLog, r.URL); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		if key := r.Header.Get("Idempotency-Key"); key != "" {
			r.Header.Set("Idempotency-Key", hashKey(key))
		}
		m.ServeHTTP(w, r)
	})
}

func setUp(ctx context.Context, env *app.Env) error {
	var view *projection.SQL
	var viewErr, logErr error
	db, view, viewErr = env.OpenView(ctx)
	accessLog, logErr = os.CreateTemp("", "access")
	if err := errors.Join(viewErr, logErr); err != nil {
		return err
	}

	env.Config.Entities = []sharding.Entity{accounts, receipts, projection.New(projection.Config[Deposited, *sql.Tx]{
		Name: "statements", Source: accounts, View: view, Schema: []string{`CREATE TABLE statement (account TEXT, cents BIGINT)`},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO statement VALUES ($1, $2)`, e.Entity, e.Event.Cents)
			return err
		},
	})}

	switch mistake {
	case "closed-dependency":
		stopping, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		context.AfterFunc(stopping, func() { accessLog.Close() })
	case "cleanup-panic":
		var done chan struct{}
		env.Defer(func() error { close(done); return nil })
	case "emptied-view":
		_, _ = db.ExecContext(ctx, `DELETE FROM statement`) // the table is missing at the first start
	}
	return nil
}

func main() {
	app.Program{Config: holdfast.Config{Cluster: "planted", HTTP: &holdfast.HTTP{Handler: routes}}, Setup: setUp}.Main()
}
