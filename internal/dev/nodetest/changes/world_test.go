package changes_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// world deploys releases of a program on one store, in virtual time.
type world struct {
	*testing.T

	lan   *memnet.LAN
	store journal.Journal
	// log has the warnings of the latest deployment.
	log bytes.Buffer
}

func inWorld(t *testing.T, test func(w *world)) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) { test(&world{T: t, lan: l, store: memory.New()}) })
}

func release(entities ...sharding.Entity) holdfast.Config {
	return holdfast.Config{Cluster: "shop", Entities: entities}
}

// try starts a node, calls use unless it is nil, and stops the node. It returns the error of Start.
// If the node rejects the store, CheckStore must report that too.
func (w *world) try(cfg holdfast.Config, use func(ctx context.Context, n *holdfast.Node)) error {
	w.log.Reset()
	cfg.Journal, cfg.Host, cfg.ClusterPort, cfg.ManagementPort = w.store, "127.0.0.1", -1, -1
	cfg.Logger = slog.New(slog.NewTextHandler(&w.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	ctx, cancel := context.WithTimeout(w.Context(), 2*time.Minute)
	defer cancel()
	n, err := holdfast.Start(w.lan.On(ctx), cfg)
	if failed, ok := errors.AsType[*holdfast.StartError](err); ok && failed.Step == "store" && failed.Reason == cs.Incompatible {
		if keys, out := w.failures(ctx, cfg, holdfast.CheckOptions{}); !strings.Contains(keys, "/startup/") {
			w.Errorf("the node has failed with %v; got no such finding from CheckStore:\n%s", err, out)
		}
	}
	if err != nil {
		return err
	}
	defer func() { check(n.Shutdown(w.Context())) }()
	if use != nil {
		use(ctx, n)
	}
	return nil
}

func (w *world) deploy(cfg holdfast.Config, use func(ctx context.Context, n *holdfast.Node)) {
	w.Helper()
	if err := w.try(cfg, use); err != nil {
		w.Fatal(err)
	}
}

func (w *world) wantLog(text string) {
	w.Helper()
	if !strings.Contains(w.log.String(), text) {
		w.Errorf("got the warnings %q, want %q", &w.log, text)
	}
}

// age waits until the stored data is older than the period in which a load detects renamed fields.
func (w *world) age() { time.Sleep(8 * 24 * time.Hour) }

// copied returns a world whose store is an import of this one's.
func (w *world) copied() *world {
	var file bytes.Buffer
	to := memory.New()
	must(archive.Export(w.Context(), w.store, &file, archive.Options{}))
	must(archive.Import(w.Context(), &file, to, archive.Options{}))
	return &world{T: w.T, lan: w.lan, store: to}
}

// failures runs CheckStore, and returns the keys of its failures and its output.
func (w *world) failures(ctx context.Context, cfg holdfast.Config, o holdfast.CheckOptions) (keys, output string) {
	w.Helper()
	var out strings.Builder
	cfg.Journal, o.Output = readOnly{w.store, w.T}, &out
	err := holdfast.CheckStore(ctx, cfg, o)
	var list []string
	for line := range strings.Lines(out.String()) {
		if strings.HasPrefix(line, "FAIL ") {
			list = append(list, strings.Fields(line)[1])
		}
	}
	if (len(list) == 0 && err != nil) || (len(list) > 0 && !errors.Is(err, holdfast.ErrStoreMismatch)) || strings.Contains(out.String(), "private") {
		w.Errorf("got %v, want an error that matches the output, and no stored values:\n%s", err, &out)
	}
	return strings.Join(list, " "), out.String()
}

// readOnly fails the test if a method is called that writes on some store.
type readOnly struct {
	journal.Journal

	t *testing.T
}

func (s readOnly) Unwrap() journal.Journal { return s.Journal }

func (s readOnly) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.t.Error("Append was called")
	return s.Journal.Append(ctx, batch)
}

func (s readOnly) Claim(context.Context, journal.Shard, uint64, uint64, string) (journal.Token, error) {
	s.t.Error("Claim was called")
	return journal.Token{}, journal.ErrRefused
}

func (s readOnly) SwapClaim(context.Context, string, uint64, journal.Claim) (journal.Claim, bool, error) {
	s.t.Error("SwapClaim was called")
	return journal.Claim{}, false, journal.ErrRefused
}

func (s readOnly) Tail(context.Context, journal.Slice, journal.Offset, int) (journal.TailPage, error) {
	s.t.Error("Tail was called")
	return journal.TailPage{}, journal.ErrRefused
}
