//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// pool starts a pgbouncer before the server and returns the URL of the database.
func pool(t *testing.T, mode string, lines ...string) string {
	t.Helper()
	path, err := exec.LookPath("pgbouncer")
	if err != nil {
		path = "/usr/sbin/pgbouncer"
	}

	dir, err := os.MkdirTemp(server.Dir, "pool") //nolint:usetesting // the server's user does not get into that of the test
	if err != nil {
		t.Fatal(err)
	}
	settings := filepath.Join(dir, "ini")
	write(t, settings, fmt.Sprintf("[databases]\npostgres = host=%s port=%d user=holdfast\n"+
		"[pgbouncer]\nlisten_addr=\nunix_socket_dir=%s\nlisten_port=6432\nauth_type=any\npool_mode=%s\nlogfile=%s/log\n%s\n",
		server.Dir, server.Port, dir, mode, dir, strings.Join(lines, "\n")))
	if server.As != nil { // it does not run as root
		for _, name := range []string{dir, settings} {
			if err := os.Chown(name, int(server.As.Uid), int(server.As.Gid)); err != nil {
				t.Fatal(err)
			}
		}
	}

	cmd := exec.CommandContext(context.Background(), path, "-q", settings) // ended below
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: server.As}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: install it (Debian: apt-get install pgbouncer)", err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // killed
	})
	waittest.Until(t, "pgbouncer listens", func() bool {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "unix", filepath.Join(dir, ".s.PGSQL.6432"))
		if err == nil {
			err = conn.Close()
		}
		return err == nil
	})
	return fmt.Sprintf("postgres://holdfast@/postgres?host=%s&port=6432&sslmode=disable", dir)
}

// TestSessionSharingPoolerIsRejected before anything is set in a session that others get.
func TestSessionSharingPoolerIsRejected(t *testing.T) {
	for _, mode := range []string{"transaction", "statement"} {
		url := pool(t, mode)
		for _, parameter := range []string{"", "&default_query_exec_mode=exec"} {
			s, err := postgres.Open(t.Context(), postgres.Config{URL: url + parameter, Schema: freshSchema(t)})
			if err == nil {
				_ = s.Close()
			}
			if err == nil || errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "pool_mode = session") {
				t.Errorf("%s mode%s: got %v, want the remedy at once", mode, parameter, err)
			}
			if err := openView(t, postgres.Config{URL: url + parameter}).PingContext(t.Context()); err == nil || !strings.Contains(err.Error(), "pool_mode = session") {
				t.Errorf("a view, %s mode%s: got %v, want the remedy", mode, parameter, err)
			}
		}
		keepsDefaults(t, url+"&default_query_exec_mode=exec")
	}
}

// Other clients make a pooler choose its sessions unpredictably. The verdict must not depend on that.
func TestBusyPooler(t *testing.T) {
	for mode, accepted := range map[string]bool{"transaction": false, "session": true} {
		url, schema := pool(t, mode), freshSchema(t)
		open(t, postgres.Config{URL: server.URL(), Schema: schema})

		var done atomic.Bool
		var clients sync.WaitGroup
		for i := range 4 {
			conn := connect(t, url+"&default_query_exec_mode=simple_protocol")
			clients.Go(func() {
				const query = "SELECT count(*) FROM pg_settings, pg_sleep($1) WHERE source = 'session' AND name <> 'application_name'"
				for !done.Load() {
					var changed int
					if err := conn.QueryRow(t.Context(), query, 0.001*float64(i)).Scan(&changed); err != nil || changed > 0 {
						t.Errorf("%s mode: another program has %d changed settings (%v), want none", mode, changed, err)
						return
					}
				}
			})
		}

		for range slowtest.Size(20, 200) {
			s, err := postgres.Open(t.Context(), postgres.Config{URL: url, Schema: schema, ReadOnly: true})
			if err == nil {
				err = s.Close()
			}
			if (err == nil) != accepted {
				t.Errorf("%s mode: got %v, want accepted = %t", mode, err, accepted)
			}
		}
		done.Store(true)
		clients.Wait()
	}
}

func TestSessionModePoolerIsAccepted(t *testing.T) {
	url := pool(t, "session")
	s := open(t, postgres.Config{URL: url, Schema: freshSchema(t)})
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))
	if err := openView(t, postgres.Config{URL: url, Schema: "public"}).PingContext(t.Context()); err != nil {
		t.Errorf("a view: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	for range 3 {
		keepsDefaults(t, url)
	}
}

// The first connections of a view must not keep each other from checking a pool that is just large enough for them.
func TestViewFillsPooler(t *testing.T) {
	url := pool(t, "session", "default_pool_size=4")
	for range 5 {
		db := openView(t, postgres.Config{URL: url, Schema: "public", Connections: 4})
		var queries sync.WaitGroup
		for range 4 {
			queries.Go(func() {
				if err := db.PingContext(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		queries.Wait()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The comparison of stores at a join must accept a node that reaches the same database through a pooler.
func TestJoinThroughPooler(t *testing.T) {
	schema, ports := freshSchema(t), porttest.Ports(t, 2)
	contacts, err := static.Parse(fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1]))
	succeed(t, err)
	for i, url := range []string{server.URL(), pool(t, "session")} {
		node, err := holdfast.Start(t.Context(), holdfast.Config{
			Cluster: "bank", Journal: closing(t, open(t, postgres.Config{URL: url, Schema: schema})), Host: "127.0.0.1", ClusterPort: -1, ManagementPort: ports[i],
			Discovery: contacts, Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, IgnoreSilent: true, StableMargin: 100 * time.Millisecond},
			DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler), Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
		})
		succeed(t, err)
		t.Cleanup(func() { succeed(t, node.Shutdown(context.Background())) })
		waittest.Until(t, "all nodes to be members", func() bool { return len(node.View().Members) == i+1 })
	}
}

// keepsDefaults is another program that shares the pool.
func keepsDefaults(t *testing.T, url string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	var seqscan, timeout string
	err = conn.QueryRow(t.Context(), "SELECT current_setting('enable_seqscan'), current_setting('statement_timeout')").Scan(&seqscan, &timeout)
	if err != nil || seqscan != "on" || timeout != "0" {
		t.Errorf("another program has enable_seqscan=%s statement_timeout=%s %v, want the defaults", seqscan, timeout, err)
	}
}
