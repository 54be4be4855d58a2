package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// bareBankEnv holds a [bareBank] as JSON in a process that is to be one.
const bareBankEnv = "HOLDFAST_BENCH_BARE_BANK"

// bareBank is the least that takes deposits over HTTP and stores them: net/http and
// the store, and nothing between them. It knows no other process, so it is not a bank.
type bareBank struct {
	// Path of the file, which others write to as well.
	Path string
	// Type is the entity type that is this one's own.
	Type string
}

// bareAccount is the lock of an account and what it guards.
type bareAccount struct {
	sync.Mutex

	seq     uint64
	balance int64
}

// runBareBank serves until its standard input ends.
func runBareBank(spec string) error {
	var b bareBank
	if err := json.Unmarshal([]byte(spec), &b); err != nil {
		return err
	}
	ctx := context.Background()
	store, err := sqlite.Open(ctx, sqlite.Config{Path: b.Path})
	if err != nil {
		return err
	}
	defer store.Close() //nolint:errcheck // what was acknowledged is stored

	tok, err := store.Claim(ctx, journal.Shard{Type: b.Type}, 1, 1, b.Type)
	if err != nil {
		return err
	}
	var all sync.Map
	mux := http.NewServeMux()
	mux.HandleFunc("POST /accounts/{no}/deposit", func(w http.ResponseWriter, r *http.Request) {
		found, _ := all.LoadOrStore(r.PathValue("no"), &bareAccount{})
		account, _ := found.(*bareAccount) // nothing else is in it
		b.deposit(w, r, store, tok, account)
	})
	server := http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // does not wait
	if err != nil {
		return err
	}
	if err := json.NewEncoder(os.Stdout).Encode(l.Addr().String()); err != nil {
		return err
	}

	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = server.Close()
	}()
	if err := server.Serve(l); err != http.ErrServerClosed { //nolint:errorlint // documented to be this one
		return err
	}
	return nil
}

func (b *bareBank) deposit(w http.ResponseWriter, r *http.Request, store journal.Journal, tok journal.Token, a *bareAccount) {
	var in struct {
		Amount int64 `json:"amount"`
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	no, key := r.PathValue("no"), r.Header.Get("Idempotency-Key")
	a.Lock()
	defer a.Unlock()
	done := store.Append(r.Context(), []journal.Append{{
		Stream: journal.Stream{Shard: journal.Shard{Type: b.Type}, ID: no}, Token: tok, Expected: a.seq,
		Events:  []journal.Event{{Type: "deposited", Version: 1, Payload: make([]byte, turns.Payload)}},
		Command: &journal.Command{ID: key, Reply: []byte("\x001")},
	}})[0]
	if done.Err != nil {
		http.Error(w, done.Err.Error(), http.StatusInternalServerError)
		return
	}

	a.seq, a.balance = done.Seq, a.balance+in.Amount
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(struct {
		AccountNo     string `json:"accountNo"`
		Balance       int64  `json:"balance"`
		TransactionID string `json:"transactionId"`
	}{no, a.balance, key})
}

// bareSide sends deposits to three bare banks that share one file.
func bareSide(tb testing.TB, path string) turns.Side {
	tb.Helper()
	addrs, conns := make([]string, 3), make([]*turns.Client, clients)
	for i := range addrs {
		startSelf(tb, bareBankEnv, bareBank{Path: path, Type: fmt.Sprint("account-", i)}).read(tb, &addrs[i])
	}
	for i := range conns {
		conns[i] = turns.NewClient(tb, addrs[i%len(addrs)])
	}
	var key atomic.Int64
	return turns.Side{Name: "net/http and the store", Run: func(d time.Duration) float64 {
		return turns.Callers(tb, clients, d, func(c, n int) error {
			return conns[c].Deposit(fmt.Sprintf("acc-%d", (c*31+n*17)%accounts), fmt.Sprintf("key-%d", key.Add(1)))
		})
	}}
}
