package pekko

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	callers, entities = 64, 1024
	// hostEnv has the management ports of the host and the caller, in the process that is Holdfast's host.
	hostEnv = "HOLDFAST_BENCH_PEKKO"
)

type (
	echo      struct{}
	deposited struct{ Amount int64 }
)

// member is a Holdfast node with the same entity types as Node.java.
type member struct {
	node    *holdfast.Node
	store   *postgres.Store
	echo    sharding.Method[*wrapperspb.BytesValue, *wrapperspb.BytesValue]
	deposit sharding.Method[int64, int64]
}

// join starts a node. Only the one with the role "host" runs entities. The database is given by PGHOST and so on.
func join(ctx context.Context, role string, own, other int) (m *member, err error) {
	m = &member{}
	echoes := sharding.NewType[echo]("echo")
	m.echo = sharding.Handle(echoes, "echo", func(_ *echo, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) { return q, nil })
	accounts := persistence.NewType("account", func(balance int64, e deposited) int64 { return balance + e.Amount })
	m.deposit = persistence.Handle(accounts, "deposit", func(_, n int64) ([]deposited, error) { return []deposited{{n}}, nil }, func(balance int64) int64 { return balance })
	echoes.Role, accounts.Role = "host", "host"
	echoes.PassivateAfter, accounts.PassivateAfter = -1, -1
	discovery, err := static.Parse(fmt.Sprint("127.0.0.1:", own), fmt.Sprint("127.0.0.1:", other))
	if err != nil {
		return nil, err
	}
	if m.store, err = postgres.Open(ctx, postgres.Config{URL: "sslmode=disable", IdleTimeout: time.Hour}); err != nil {
		return nil, err
	}

	m.node, err = holdfast.Start(ctx, holdfast.Config{
		Cluster: "bench", Entities: []sharding.Entity{echoes, accounts}, Roles: []string{role}, Journal: m.store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: own, Discovery: discovery,
		Bootstrap: bootstrap.Settings{RequiredContactPoints: 2}, Logger: slog.New(slog.DiscardHandler),
	})
	return m, err
}

func TestMain(m *testing.M) {
	var own, other int
	if _, err := fmt.Sscan(os.Getenv(hostEnv), &own, &other); err != nil {
		os.Exit(m.Run())
	}
	if _, err := join(context.Background(), "host", own, other); err != nil {
		fmt.Fprintln(os.Stderr, "the host:", err)
		os.Exit(1)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // until the benchmark ends
}

// spawn starts a process that exits at the end of its input, which is closed after the benchmark.
func spawn(b *testing.B, env []string, program string, args ...string) (io.Writer, *bufio.Scanner) {
	b.Helper()
	cmd := exec.CommandContext(context.Background(), program, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}

	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			b.Errorf("%s: %v", program, err)
		}
	})
	return in, bufio.NewScanner(out)
}

// startPekko builds and starts both JVMs. It returns a function that calls entities of a type for a time.
func startPekko(b *testing.B) func(entityType string, d time.Duration) float64 {
	b.Helper()
	if out, err := exec.CommandContext(b.Context(), "mvn", "-q", "-B", "compile", "dependency:copy-dependencies").CombinedOutput(); err != nil {
		b.Fatalf("mvn: %v\n%s", err, out)
	}
	ports := porttest.Ports(b, 2)
	java := func(role string, port int) (io.Writer, *bufio.Scanner) {
		// With fewer than three processors the common pool has no threads by default. The JVM then starts a thread
		// for each reply, and Pekko looks seven times slower than it is.
		return spawn(b, nil, "java", "-Xms1g", "-Xmx1g", "-Djava.util.concurrent.ForkJoinPool.common.parallelism=2",
			"-cp", "target/classes:target/dependency/*", "Node", role, strconv.Itoa(port), strconv.Itoa(ports[0]))
	}
	java("host", ports[0])
	in, out := java("caller", ports[1])
	return func(entityType string, d time.Duration) float64 {
		if _, err := fmt.Fprintln(in, entityType, callers, entities, d.Milliseconds()); err != nil {
			b.Fatal(err)
		}
		for out.Scan() {
			var rate float64
			if _, err := fmt.Sscanf(out.Text(), "rate %g", &rate); err == nil {
				return rate
			}
			b.Log(out.Text())
		}
		b.Fatal("Pekko's caller has exited")
		return 0
	}
}

// warmUp runs a side until the best rate of its last four turns is at most 5% above that of the four before.
func warmUp(b *testing.B, s turns.Side) {
	b.Helper()
	const window, most = 4, 60
	var rates []float64
	for n := 1; n <= most; n++ {
		rates = append(rates, s.Run(2*time.Second))
		if n >= 2*window && slices.Max(rates[n-window:]) <= 1.05*slices.Max(rates[n-2*window:n-window]) {
			b.Logf("%s warmed up: %.0f", s.Name, rates)
			return
		}
	}
	b.Fatalf("the rate of %s does not become stable: %.0f", s.Name, rates)
}

// BenchmarkPekko measures calls from 64 callers to entities in another process: with 100 bytes each way, and with
// an event that is stored in PostgreSQL. Neither side uses command ids.
func BenchmarkPekko(b *testing.B) {
	pekko, ports := startPekko(b), porttest.Ports(b, 2)
	spawn(b, []string{fmt.Sprint(hostEnv, "=", ports[0], " ", ports[1])}, os.Args[0])
	m, err := join(b.Context(), "caller", ports[1], ports[0])
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() {
		_ = m.node.Shutdown(context.Background())
		_ = m.store.Close()
	})
	content := wrapperspb.Bytes([]byte(strings.Repeat("x", 100)))
	calls := map[string]func(id string) error{
		"echo": func(id string) error {
			reply, err := m.echo.Ask(b.Context(), m.node, id, content)
			if err == nil && len(reply.GetValue()) != len(content.GetValue()) {
				err = fmt.Errorf("got a reply of %d bytes", len(reply.GetValue()))
			}
			return err
		},
		"account": func(id string) error { _, err := m.deposit.Ask(b.Context(), m.node, id, 1); return err },
	}
	for b.Loop() {
		for _, typ := range []string{"echo", "account"} {
			theirs := turns.Side{Name: typ + ", Pekko", Run: func(d time.Duration) float64 { return pekko(typ, d) }}
			ours := turns.Side{Name: typ + ", Holdfast", Run: func(d time.Duration) float64 {
				return turns.Callers(b, callers, d, func(caller, n int) error { return calls[typ]("e" + strconv.Itoa((caller+n*callers)%entities)) })
			}}
			warmUp(b, theirs)
			o := turns.Compare(b, turns.Pace{Rounds: 5, Turn: time.Second}, theirs, ours)
			b.ReportMetric(o.Ratio[1], typ+"-of-Pekko")
		}
	}
	b.ReportMetric(0, "ns/op") // meaningless: an iteration is a whole comparison
}
