// Command branches runs workflows whose branches wait for each other. It is also built with the latest release.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// payees is the number of payments of each workflow.
const payees = 12

// pay appends the payee to the workflow's file in the directory bank. It fails while that file has as many payments as the
// file "allowed" permits, so that the test controls the progress.
func pay(ctx context.Context, w *workflow.Run, bank string, payee int) (int, error) {
	ledger := filepath.Join(bank, w.ID())
	paid, err := workflow.Step(ctx, w, "pay", func(context.Context) (int, error) {
		<-time.After(time.Duration(payee*7%5) * 10 * time.Millisecond)
		text, _ := os.ReadFile(filepath.Join(bank, "allowed")) // a missing file allows nothing
		allowed, _ := strconv.Atoi(string(text))
		if earlier, _ := os.ReadFile(ledger); strings.Count(string(earlier), "\n") >= allowed {
			return 0, errors.New("the payment is not allowed yet")
		}

		f, err := os.OpenFile(ledger, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Fprintln(f, payee)
		return payee, errors.Join(err, f.Close())
	})
	if err == nil && paid != payee {
		err = fmt.Errorf("payee %d has the result of payee %d", payee, paid)
	}
	return paid, err
}

// join waits for all branches.
func join(ctx context.Context, branches []*workflow.Future[int]) (string, error) {
	for _, b := range branches {
		if _, err := b.Get(ctx); err != nil {
			return "", err
		}
	}
	return "settled", nil
}

// limited starts a branch for each payee, and lets two of them pay at a time.
func limited(ctx context.Context, w *workflow.Run, bank string) (string, error) {
	slots := newQueue()
	slots.put(0)
	slots.put(0)

	var branches []*workflow.Future[int]
	for payee := range payees {
		branches = append(branches, workflow.Go(ctx, w, "payee", func(ctx context.Context, w *workflow.Run) (int, error) {
			defer slots.put(slots.take(ctx, w))
			return pay(ctx, w, bank, payee)
		}))
	}
	return join(ctx, branches)
}

// pool has three workers, which start before there is work. A negative payee stops a worker.
func pool(ctx context.Context, w *workflow.Run, bank string) (string, error) {
	work := newQueue()
	var workers []*workflow.Future[int]
	for range 3 {
		workers = append(workers, workflow.Go(ctx, w, "worker", func(ctx context.Context, w *workflow.Run) (int, error) {
			for payee := work.take(ctx, w); payee >= 0; payee = work.take(ctx, w) {
				if _, err := pay(ctx, w, bank, payee); err != nil {
					return 0, err
				}
			}
			return 0, nil
		}))
	}

	if err := w.Sleep(ctx, 100*time.Millisecond); err != nil {
		return "", err
	}
	for payee := range payees {
		work.put(payee)
	}
	for range workers {
		work.put(-1)
	}
	return join(ctx, workers)
}

// gathered receives the results of its branches in the order of their arrival, while First limits their time.
func gathered(ctx context.Context, w *workflow.Run, bank string) (string, error) {
	results := newQueue()
	var branches []*workflow.Future[int]
	for payee := range payees {
		branches = append(branches, workflow.Go(ctx, w, "payee", func(ctx context.Context, w *workflow.Run) (int, error) {
			defer results.put(payee)
			return pay(ctx, w, bank, payee)
		}))
	}

	timer, stop := context.WithCancel(ctx)
	defer stop()
	late := workflow.Go(timer, w, "late", func(ctx context.Context, w *workflow.Run) (int, error) { return 0, w.Sleep(ctx, time.Hour) })
	all := workflow.Go(ctx, w, "all", func(ctx context.Context, w *workflow.Run) (int, error) {
		for range payees {
			results.take(ctx, w)
		}
		return 0, nil
	})
	if first, _, _ := workflow.First(w, all, late); first != 0 {
		return "", errors.New("the payments are late")
	}
	return join(ctx, branches)
}

func main() {
	types := []*workflow.Type[string, string]{
		workflow.New("limited", limited),
		workflow.New("pool", pool),
		workflow.New("gathered", gathered),
	}
	var entities []sharding.Entity
	for _, typ := range types {
		typ.Backoff, typ.Shards = 500*time.Millisecond, 7
		entities = append(entities, typ)
	}

	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		for _, typ := range types {
			api.Workflow(m, "/"+typ.Name()+"/{id}", typ)
		}
		return m
	}
	app.Main(holdfast.Config{Cluster: "branches", Entities: entities, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
