package grains

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
	"github.com/holdfast-go/holdfast/sharding/protoactor/grain"
)

const (
	// flight is how many calls are on their way at once, size the content of one in bytes, and
	// distinct how many entities they go to.
	flight   = 256
	size     = 100
	distinct = 1_000
	// otherEnv holds the ports in the process that is called.
	otherEnv = "HOLDFAST_BENCH_GRAINS"
)

// both is a process's member of each cluster.
type both struct {
	node   *holdfast.Node
	grains *cluster.Cluster
	echo   sharding.Method[*wrapperspb.BytesValue, *wrapperspb.BytesValue]
	actors *protoactor.Type
	where  sharding.Method[int, int] // answers with the process
	// migrated is the Proto.Actor cluster that runs on node.
	migrated *cluster.Cluster
}

// start starts the first member of each cluster, with ports for grains, management and, in the
// same order, those of the other process.
func start(ctx context.Context, ports [4]int) (*both, error) {
	b := &both{grains: startGrains(ctx, ports[0], []int{ports[0], ports[2]})}
	echoes := sharding.NewType[echo]("echo")
	echoes.PassivateAfter = -1
	b.echo = sharding.Handle(echoes, "echo", func(e *echo, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
		e.calls++
		return q, nil
	})
	b.where = sharding.Handle(echoes, "where", func(*echo, int) (int, error) { return os.Getpid(), nil })
	b.actors = protoactor.NewType("actor", actor.PropsFromFunc(func(ctx actor.Context) {
		switch q := ctx.Message().(type) {
		case *wrapperspb.BytesValue:
			ctx.Respond(q)
		case *emptypb.Empty:
			ctx.Respond(wrapperspb.Int64(int64(os.Getpid())))
		}
	}))
	b.actors.PassivateAfter = -1
	d, err := static.Parse(fmt.Sprintf("127.0.0.1:%d", ports[1]), fmt.Sprintf("127.0.0.1:%d", ports[3]))
	if err != nil {
		return nil, err
	}

	migrated := grain.New(wallets)
	b.node, err = holdfast.Start(ctx, holdfast.Config{
		Cluster: "bench", Entities: append(migrated.Entities(), echoes, b.actors), Host: "127.0.0.1", ClusterPort: -1, ManagementPort: ports[1],
		Discovery: d, Bootstrap: bootstrap.Settings{RequiredContactPoints: 2}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	b.migrated = migrated.Cluster(b.node)
	return b, nil
}

func TestMain(m *testing.M) {
	spec := os.Getenv(otherEnv)
	if spec == "" {
		os.Exit(m.Run())
	}
	if err := serve(spec); err != nil {
		fmt.Fprintln(os.Stderr, "the other process:", err)
		os.Exit(1)
	}
}

// serve is the process that is called: it works until its standard input ends.
func serve(spec string) error {
	var ports [4]int
	if err := json.Unmarshal([]byte(spec), &ports); err != nil {
		return err
	}
	b, err := start(context.Background(), ports)
	if err != nil {
		return err
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	return b.node.Shutdown(context.Background())
}

// spawn starts that process for the life of b. wait waits until it serves.
func spawn(b *testing.B, ports [4]int) (pid int, wait func()) {
	b.Helper()
	spec, err := json.Marshal([4]int{ports[2], ports[3], ports[0], ports[1]})
	if err != nil {
		b.Fatal(err)
	}

	path, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.CommandContext(context.Background(), path) // ended by its standard input
	cmd.Env, cmd.Stderr = append(os.Environ(), otherEnv+"="+string(spec)), os.Stderr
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
			b.Errorf("the other process: %v", err)
		}
	})
	return cmd.Process.Pid, func() {
		if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
			b.Fatalf("the other process does not serve: %v", err)
		}
	}
}

// BenchmarkAsk is how many calls a second go to entities in another process and come back, and
// what they cost both processes.
func BenchmarkAsk(b *testing.B) {
	ctx := b.Context()
	ports := [4]int(porttest.Ports(b, 4))
	pid, served := spawn(b, ports)
	here, err := start(ctx, ports)
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = here.node.Shutdown(context.Background()) })
	served()
	entities, grains := here.entitiesElsewhere(ctx, b), here.grainsElsewhere(b)
	actors := here.actorsElsewhere(ctx, b)
	content := wrapperspb.Bytes([]byte(strings.Repeat("x", size)))
	same := func(reply *wrapperspb.BytesValue, err error) error {
		if err == nil && len(reply.GetValue()) != size {
			return fmt.Errorf("got a reply of %d bytes, want %d", len(reply.GetValue()), size)
		}
		return err
	}
	for b.Loop() {
		o := turns.Compare(b, turns.Pace{Rounds: 9, Turn: 500 * time.Millisecond, CPU: turns.Processor(0, os.Getpid(), pid)},
			turns.Side{Name: "grains", Run: func(d time.Duration) float64 {
				return turns.Callers(b, flight, d, func(caller, n int) error {
					return same(ask(here.grains, grains[(caller+n*flight)%distinct], content))
				})
			}},
			turns.Side{Name: "entities", Run: func(d time.Duration) float64 {
				return turns.Callers(b, flight, d, func(caller, n int) error {
					return same(here.echo.Ask(ctx, here.node, entities[(caller+n*flight)%distinct], content))
				})
			}},
			turns.Side{Name: "actors as entities", Run: func(d time.Duration) float64 {
				return turns.Callers(b, flight, d, func(caller, n int) error {
					reply, err := here.actors.Request(ctx, here.node, actors[(caller+n*flight)%distinct], content)
					value, _ := reply.(*wrapperspb.BytesValue)
					return same(value, err)
				})
			}})
		b.ReportMetric(o.Rate[2], "actors/s")
		b.ReportMetric(o.Ratio[2], "actors-of-grains")
		b.ReportMetric(o.Rate[0], "grains/s")
		b.ReportMetric(o.Rate[1], "entities/s")
		b.ReportMetric(o.Ratio[1], "of-grains")
		b.ReportMetric(o.Cost[0]/o.Cost[1], "of-grains-by-processor-time")
	}
	b.ReportMetric(0, "ns/op") // of no use: an iteration is a comparison
}

// entitiesElsewhere returns ids of entities that are in the other process, each in memory.
func (h *both) entitiesElsewhere(ctx context.Context, b *testing.B) []string {
	b.Helper()
	return elsewhere(func(id string) bool {
		pid, err := h.where.Ask(ctx, h.node, id, 0)
		if err != nil {
			b.Fatal(err)
		}
		return pid != os.Getpid()
	})
}

func (h *both) actorsElsewhere(ctx context.Context, b *testing.B) []string {
	b.Helper()
	return elsewhere(func(id string) bool {
		reply, err := h.actors.Request(ctx, h.node, id, &emptypb.Empty{})
		if err != nil {
			b.Fatal(err)
		}
		pid, _ := reply.(*wrapperspb.Int64Value)
		return pid.GetValue() != int64(os.Getpid())
	})
}

func (h *both) grainsElsewhere(b *testing.B) []string {
	b.Helper()
	return elsewhere(func(id string) bool {
		pid := h.grains.Get(id, kind)
		if pid == nil || pid.GetAddress() == h.grains.ActorSystem.Address() {
			return false
		}
		_, err := ask(h.grains, id, wrapperspb.Bytes(nil))
		return err == nil
	})
}

// elsewhere collects ids. It begins anew when there are too few: the other process has nothing
// yet.
func elsewhere(is func(id string) bool) []string {
	for {
		var ids []string
		for i := 0; i < 10*distinct && len(ids) < distinct; i++ {
			if id := turns.ID(i); is(id) {
				ids = append(ids, id)
			}
		}
		if len(ids) == distinct {
			return ids
		}
		time.Sleep(100 * time.Millisecond)
	}
}
