//go:build postgres && linux

package postgres_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	moveEntities = flag.Int("move.entities", 10_000, "number of entities in BenchmarkMove and BenchmarkCopy")
	moveBaseline = flag.String("move.baseline", "", "holdfast program of an earlier release, for BenchmarkCopy")
)

type paidIn struct {
	Amount int
	Note   string
}

// filledFile returns a journal whose entities have ten events and one command record each. The events of
// different entities are interleaved, as in a real journal.
func filledFile(b *testing.B) (_ *sqlite.Store, path string) {
	path = filepath.Join(b.TempDir(), "bank.db")
	s, err := sqlite.Open(b.Context(), sqlite.Config{Path: path})
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = s.Close() })
	token, err := s.Claim(b.Context(), account, 0, 1, "benchmark")
	events := []journal.Event{{Type: "event", Version: 1, Payload: fmt.Appendf(nil, `{"Amount":1,"Note":"%078d"}`, 0)}}
	var batch []journal.Append
	for i := 0; i < *moveEntities && err == nil; i++ {
		batch = append(batch, journal.Append{
			Stream: journal.Stream{Shard: account, ID: accountID(i)}, Token: token, Time: time.Now().Add(-time.Hour),
			Events: events, Command: &journal.Command{ID: fmt.Sprintf("%036d", i), Reply: []byte("\x011")},
		})
		if len(batch) == 1024 || i == *moveEntities-1 {
			for _, r := range s.Append(b.Context(), batch) {
				err = cmp.Or(err, r.Err)
			}
			batch = batch[:0]
		}
	}

	db, openErr := sql.Open("sqlite", path+"?_pragma=busy_timeout(15000)") // much faster than nine more appends
	if err := cmp.Or(err, openErr); err != nil {
		b.Fatal(err)
	}
	for seq := 2; seq <= 10 && err == nil; seq++ {
		_, err = db.ExecContext(b.Context(), `INSERT INTO events SELECT NULL, type, shard, pid, ?1, generation, epoch, activation,
			ts + ?1, event, version, slice, payload FROM events WHERE ord <= ?2`, seq, *moveEntities)
	}
	if err := errors.Join(err, db.Close()); err != nil {
		b.Fatal(err)
	}
	return s, path
}

func accountID(i int) string { return fmt.Sprintf("account-%08d", i) }

// distantURL returns the URL of a proxy that adds a millisecond to each round trip, without limiting the bandwidth.
func distantURL(b *testing.B, database string) string {
	addr := delayed(b, "127.0.0.1:0", server.Addr())
	execSQL(b, "CREATE DATABASE "+database)
	b.Cleanup(func() { execSQL(b, "DROP DATABASE "+database+" WITH (FORCE)") })
	return fmt.Sprintf("postgres://holdfast@%s/%s?sslmode=disable", addr, database)
}

// processorTime returns the time that this process, the server and their children have used.
func processorTime(b *testing.B) (total time.Duration) {
	text, err := os.ReadFile(filepath.Join(server.Data(), "postmaster.pid"))
	if err != nil {
		b.Fatal(err)
	}
	postmaster, _, _ := strings.Cut(string(text), "\n")
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		text, _ := os.ReadFile(file) // the process may have exited
		if f := strings.Fields(string(text)); len(f) > 17 && (f[0] == postmaster || f[3] == postmaster || f[0] == strconv.Itoa(os.Getpid())) {
			for _, field := range f[13:17] {
				ticks, _ := strconv.Atoi(field)
				total += time.Duration(ticks) * 10 * time.Millisecond
			}
		}
	}
	return total
}

// timed reports the elapsed time and the processor time of f.
func timed(b *testing.B, name string, f func() error) time.Duration {
	began, used := time.Now(), processorTime(b)
	if err := f(); err != nil {
		b.Fatalf("%s: %v", name, err)
	}
	took := time.Since(began)
	b.ReportMetric(took.Seconds(), name+"-s")
	b.ReportMetric((processorTime(b) - used).Seconds(), name+"-cpu-s")
	b.Logf("%s: %v, with %v of processor time", name, took, processorTime(b)-used)
	return took
}

// journalTool runs a holdfast program, and reports its peak memory.
func journalTool(b *testing.B, name, program string, args ...string) error {
	var out bytes.Buffer
	cmd := exec.CommandContext(b.Context(), program, append([]string{"journal"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		return err
	}

	done := make(chan error)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case err := <-done:
			if err != nil {
				return fmt.Errorf("%w\n%s", err, &out)
			}
			return nil
		case <-time.After(100 * time.Millisecond): // getrusage would include the memory of this process
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
			_, peak, _ := strings.Cut(string(status), "VmHWM:")
			var kB float64
			if _, err := fmt.Sscan(peak, &kB); err == nil {
				b.ReportMetric(kB/1024, name+"-MB")
			}
		}
	}
}

// BenchmarkCopy copies a stopped journal from SQLite. Run it with -benchtime 1x.
func BenchmarkCopy(b *testing.B) {
	_, path := filledFile(b)
	run := func(name, program string) time.Duration {
		url := distantURL(b, name)
		return timed(b, name, func() error { return journalTool(b, name, program, "copy", "sqlite://"+path, url) })
	}
	took := run("offline", buildtest.Program(b, "cmd/holdfast"))
	if *moveBaseline != "" {
		b.ReportMetric(float64(run("baseline", *moveBaseline))/float64(took), "speedup")
	}
}

// BenchmarkMove moves a journal from SQLite while clients send up to 100 commands per second to random entities.
// The downtime lasts from the last reply of the old node to the first reply of the new one. Run it with -benchtime 1x.
func BenchmarkMove(b *testing.B) {
	program := buildtest.Program(b, "cmd/holdfast")
	file, path := filledFile(b)
	url := distantURL(b, "moved")
	accounts := persistence.NewType("account", func(n int, e paidIn) int { return n + e.Amount })
	add := persistence.Handle(accounts, "add", func(_, n int) ([]paidIn, error) { return []paidIn{{Amount: n}}, nil }, func(n int) int { return n })
	start := func(store journal.Journal) *holdfast.Node {
		node, err := holdfast.Start(b.Context(), holdfast.Config{
			Cluster: "bank", Entities: []sharding.Entity{accounts}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = node.Shutdown(context.Background()) })
		return node
	}
	node := start(file)
	var clients sync.WaitGroup
	var commands atomic.Int64
	var stopped atomic.Bool
	defer clients.Wait()
	defer stopped.Store(true)

	for range 4 {
		clients.Go(func() {
			for tick := time.Tick(40 * time.Millisecond); !stopped.Load(); <-tick {
				ctx, id := sharding.CommandID(b.Context(), fmt.Sprint(commands.Add(1))), accountID(rand.IntN(*moveEntities))
				_, err := add.Ask(ctx, node, id, 1)
				for retries := 0; err != nil && retries < 10; retries++ {
					time.Sleep(time.Second)
					_, err = add.Ask(ctx, node, id, 1)
				}
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}

	for _, name := range []string{"live1", "live2"} {
		timed(b, name, func() error { return journalTool(b, name, program, "move", "sqlite://"+path, url, "--live") })
	}
	stopped.Store(true)
	clients.Wait()
	timed(b, "downtime", func() error {
		err := errors.Join(node.Shutdown(b.Context()), journalTool(b, "downtime", program, "move", "sqlite://"+path, url))
		if err == nil {
			_, err = add.Ask(b.Context(), start(closing(b, open(b, postgres.Config{URL: url}))), accountID(0), 1)
		}
		return err
	})
	var events int64
	err := connect(b, url).QueryRow(b.Context(), "SELECT count(*) FROM holdfast.events").Scan(&events)
	if want := int64(10**moveEntities) + commands.Load() + 1; err != nil || events != want {
		b.Errorf("got %d events, %v, want %d", events, err, want)
	}
	b.ReportMetric(float64(commands.Load()), "commands")
}
