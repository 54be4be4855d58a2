//go:build linux && ecslab

package database

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

func TestMain(m *testing.M) { task.Main(m.Run) }

// start starts a server in a network of its own: a process has one.
var start = sync.OnceValues(func() (*Server, error) {
	network, err := vpc.New(context.Background())
	if err != nil {
		return nil, err
	}
	logs, err := os.MkdirTemp("", "database")
	if err != nil {
		return nil, err
	}
	return Start(context.Background(), network, logs)
})

func connect(t *testing.T, s *Server) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.URL()+"&target_session_attrs=read-write")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// After a rotation, connections fail until the client is given the new password.
func TestOldPasswordRejectedAfterRotation(t *testing.T) {
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	before := connect(t, s)
	if err := s.ReplacePassword(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := before.Ping(t.Context()); err == nil {
		t.Error("a connection with the old password goes on")
	}
	if _, err := pgx.Connect(t.Context(), s.URL()); err == nil || !strings.Contains(err.Error(), "password authentication failed") {
		t.Errorf("got %v, want the old password refused", err)
	}
	if err := s.TellPassword(t.Context()); err != nil {
		t.Fatal(err)
	}
	connect(t, s)
}

func TestFullDiskFailsUntilFreed(t *testing.T) {
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	const fill = "CREATE TABLE IF NOT EXISTS much (text TEXT); INSERT INTO much SELECT repeat(md5(n::text), 100) FROM generate_series(1, 10000) n"
	if err := s.FillDisk(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := connect(t, s).Exec(t.Context(), fill); err == nil {
		t.Error("got no error from a full disk")
	}
	if err := s.FreeDisk(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := connect(t, s).Exec(t.Context(), fill); err != nil {
		t.Errorf("with space again: %v", err)
	}
}

func TestStandbyFailoverKeepsCommits(t *testing.T) {
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	if _, err := connect(t, s).Exec(ctx, "CREATE TABLE kept (n INT)"); err != nil {
		t.Fatal(err)
	}

	for n := 1; n <= 2; n++ { // there and back
		before := s.Addr()
		if err := s.AddStandby(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := connect(t, s).Exec(ctx, "INSERT INTO kept VALUES ($1)", n); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.Down(ctx), s.Promote(ctx)); err != nil {
			t.Fatal(err)
		}
		var rows int
		if err := connect(t, s).QueryRow(ctx, "SELECT count(*) FROM kept").Scan(&rows); err != nil || rows != n || s.Addr() == before {
			t.Errorf("got %d rows from %s, %v, want %d from another server than %s", rows, s.Addr(), err, n, before)
		}
	}
}

func TestServerRecoversFromSlownessAndOutage(t *testing.T) {
	ctx := t.Context()
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}

	conn, err := pgx.Connect(ctx, s.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx) //nolint:errcheck // nothing depends on it

	ask := func(within time.Duration) (time.Duration, error) {
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		began := time.Now()
		_, err := conn.Exec(ctx, "SELECT 1")
		return time.Since(began), err
	}

	const delay = 300 * time.Millisecond
	if err := s.Slow(ctx, delay); err != nil {
		t.Fatal(err)
	}
	if took, err := ask(20 * delay); err != nil || took < delay {
		t.Errorf("slow: got an answer after %v, %v, want at least %v", took, err, delay)
	}
	if err := s.Up(ctx); err != nil {
		t.Fatal(err)
	}
	if took, err := ask(delay); err != nil {
		t.Errorf("no longer slow: got %v after %v", err, took)
	}

	if err := s.Down(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := ask(delay); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("down: got %v, want silence", err)
	}
	if err := s.Up(ctx); err != nil {
		t.Fatal(err)
	}

	again, err := pgx.Connect(ctx, s.URL())
	if err != nil {
		t.Fatalf("up again: %v", err)
	}
	if err := again.Close(ctx); err != nil {
		t.Error(err)
	}

	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(s.dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after the end: got %v, want no data left", err)
	}
}
