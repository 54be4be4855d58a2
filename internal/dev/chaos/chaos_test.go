//go:build system && unix

package chaos_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/scenario"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// TestBankSurvivesFaults breaks a bank as the package comment says.
func TestBankSurvivesFaults(t *testing.T) {
	slowtest.Skip(t)
	kinds := []nemesis.Kind{nemesis.KillLeader, nemesis.PauseLeader, nemesis.StopOne}
	if text := os.Getenv("HOLDFAST_CHAOS_KILLS"); text != "" {
		kills, err := strconv.Atoi(text)
		if err != nil || kills < 1 {
			t.Fatalf("HOLDFAST_CHAOS_KILLS is %q: it must be a number from 1 on", text)
		}
		kinds = slices.Repeat([]nemesis.Kind{nemesis.Kill, nemesis.KillLeader}, kills)[:kills]
		kinds = append(kinds, nemesis.Pause, nemesis.PauseLeader, nemesis.StopOne, nemesis.StopOne, nemesis.StopOne)
	}

	plan, err := nemesis.Sequence(1, append(kinds, nemesis.KillAll)...)
	if err != nil {
		t.Fatal(err)
	}

	registry := &owners.Registry{}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	serving, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	var served sync.WaitGroup
	served.Go(func() {
		if err := registry.Serve(serving, l); err != nil {
			t.Errorf("the registry of owners: %v", err)
		}
	})
	t.Cleanup(func() {
		stop()
		served.Wait()
	})

	b := newBank(t, logFile(t))
	b.flags, b.env = []string{"--replace-after=300ms"}, []string{"HOLDFAST_OWNERS=" + l.Addr().String()}
	if err := b.start(); err != nil {
		t.Fatal(err)
	}

	result, _, err := scenario.Run(t.Context(), scenario.Config{
		Target: b, Plan: plan, Registry: registry, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Load: load.Config{Rate: 60, Accounts: 200, Timeout: requestTimeout, Connections: load.NewEach},
		Histories: func(ctx context.Context) (check.Histories, error) {
			store, err := open.Open(ctx, open.FileURL(filepath.Join(b.data, "bank.sqlite")), open.Config{})
			if err != nil {
				return nil, err
			}
			found, err := check.ReadHistories(ctx, store, load.DefaultTenant)
			return found, errors.Join(err, store.Close())
		},
	})
	if err != nil {
		t.Errorf("the bank was not broken as planned: %v\nthe last lines of the nodes:\n%s", err, b.lastLines())
	}
	if result == nil {
		return
	}

	result.Name = t.Name()
	t.Log(result.Text())
	if !result.Sound() {
		t.Errorf("got %d violations, want none", len(result.Violations))
	}

	if name := os.Getenv("HOLDFAST_CHAOS_REPORT"); name != "" {
		if err := os.WriteFile(name, []byte(result.Text()), 0o600); err != nil {
			t.Errorf("writing the report: %v", err)
		}
	}

	if err := b.stop(); err != nil {
		t.Errorf("dev ended with %v, want nil", err)
	}
}

// logFile is where the output of all nodes goes.
func logFile(t *testing.T) io.Writer {
	t.Helper()
	name := os.Getenv("HOLDFAST_CHAOS_REPORT")
	if name == "" {
		return io.Discard
	}
	f, err := os.Create(name + ".log")
	if err != nil {
		t.Fatalf("creating the log: %v", err)
	}
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Errorf("closing the log: %v", err)
		}
	})
	return f
}
