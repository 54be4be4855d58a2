//go:build linux && ecslab

package lab

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

var size = flag.String("size", "small", "size of the tasks in the ECS template")

func TestMain(m *testing.M) {
	task.Main(func() int {
		code := m.Run()
		if dir, err := results(); err == nil && code == 0 {
			_ = os.RemoveAll(dir) // nobody needs it
		}
		return code
	})
}

var (
	// shared is the one lab of this program: there is one VPC in it.
	shared *Lab
	// results is where its logs are; they outlast tests that fail.
	results = sync.OnceValues(func() (string, error) { return os.MkdirTemp("", "ecslab") })
)

func setUp(t *testing.T) *Lab {
	t.Helper()
	if shared != nil {
		return shared
	}
	dir, err := results()
	if err != nil {
		t.Fatal(err)
	}

	t.Setenv("CGO_ENABLED", "0")
	image, err := task.FromBinary(filepath.Join(dir, "images"), "bank:1", buildtest.Program(t, "cmd/demo-bank"), "serve")
	if err != nil {
		t.Fatal(err)
	}

	raw, err := os.ReadFile("../../deploy/ecs/service.yaml")
	if err != nil {
		t.Fatal(err)
	}
	stack, err := template.Load(raw, template.Input{Parameters: map[string]string{"Image": "bank:1", "Vpc": "vpc-1", "Subnets": "subnet-1,subnet-2,subnet-3", "Size": *size}})
	if err != nil {
		t.Fatal(err)
	}

	timeline, err := os.Create(filepath.Join(dir, "timeline.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	ctx := context.WithoutCancel(t.Context())
	l, err := New(ctx, Config{
		Stack: stack, Image: image, Logs: filepath.Join(dir, "logs"), Timeline: timeline,
		Compress: 15, CheckInterval: time.Second, Notice: 500 * time.Millisecond,
		Env: map[string]string{"HOLDFAST_STABLE_MARGIN": "1s", "HOLDFAST_DRAIN_IDLE": "2s"},
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Logf("everything is in %s", dir)
	go func() { _ = l.Run(ctx) }() // the program's end ends it
	shared = l
	return l
}

func TestBankFormsAndServes(t *testing.T) {
	l := setUp(t)
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	// The lab is shared, so it also has the tasks that earlier tests have stopped.
	tasks := slices.DeleteFunc(backend{l}.Snapshot(0).Tasks, func(v api.Task) bool { return v.LastStatus == "STOPPED" })
	zones, nodes := map[string]bool{}, []string{}
	for _, v := range tasks {
		zones[v.Zone] = true
		nodes = append(nodes, v.Addr.String()+":9002")
	}

	waittest.Nil(t, "one cluster", func() error { return management.Whole(t.Context(), "account", nodes...) })
	if len(tasks) != 3 || len(zones) != 3 {
		t.Errorf("got %d tasks in zones %v, want one in each of three", len(tasks), zones)
	}
	for _, e := range l.Endpoints() {
		if err := deposit(t.Context(), e); err != nil {
			t.Errorf("a deposit at the load balancer's %s: %v", e, err)
		}
	}
}

// deposit sends one request once.
func deposit(ctx context.Context, at netip.AddrPort) error {
	clients, err := load.New(load.Config{Endpoints: func(context.Context) ([]chaos.Endpoint, error) { return nil, nil }, Timeout: 30 * time.Second, Connections: load.NewEach})
	if err != nil {
		return err
	}
	if r := clients.Deposit(ctx, "1", "", chaos.Endpoint{Addr: at.String()}); r.Class != load.OK {
		return fmt.Errorf("%s: %s", r.Class, r.Error)
	}
	return nil
}

// traffic is a load under way.
type traffic struct {
	*load.Load

	stop func() []load.Record
}

// start begins a load on the balancer's nodes in turn, but for those of lost zones.
func start(t *testing.T, l *Lab, connections load.Connections, perSecond int, lost ...vpc.Zone) traffic {
	t.Helper()
	var nodes []chaos.Endpoint
	for _, at := range l.Endpoints() {
		if !slices.ContainsFunc(lost, func(z vpc.Zone) bool { return z.Prefix().Contains(at.Addr()) }) {
			nodes = append(nodes, chaos.Endpoint{Addr: at.String()})
		}
	}
	clients, err := load.New(load.Config{
		Endpoints: func(context.Context) ([]chaos.Endpoint, error) { return nodes, nil },
		Only:      load.Deposit, Rate: perSecond, Timeout: 30 * time.Second, Connections: connections,
	})
	if err != nil {
		t.Fatal(err)
	}
	return traffic{clients, clients.Start(context.WithoutCancel(t.Context()))}
}

// end stops the load. Of the requests that began since then, none may have failed.
func (w traffic) end(t *testing.T, what string, since time.Time) {
	t.Helper()
	all := w.stop()
	t.Logf("%s: %d requests", what, len(all))
	for _, v := range check.Planned(all, check.Window{Name: what, Since: since.Sub(w.Began()), From: 0, To: w.Now()}) {
		t.Error(v)
	}
}

func TestBrokenTasksAreReplacedOrRecover(t *testing.T) {
	l := setUp(t)
	settle := func() {
		t.Helper()
		waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	}
	settle()
	ids := func() []string {
		var all []string
		for _, v := range l.Status().Tasks {
			if v.Status == "RUNNING" {
				all = append(all, v.ID)
			}
		}
		return all
	}
	before := ids()
	for what, do := range map[string]func(context.Context, ...string) error{"pause": l.Pause, "freeze": l.Freeze, "vanish": l.Vanish} {
		if err := do(t.Context(), before[0]); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if err := l.Heal(t.Context()); err != nil {
			t.Errorf("healing %s: %v", what, err)
		}
	}

	for _, do := range []string{"throttle", "hold-dns", "fill-disk"} {
		if err := l.Do(t.Context(), Order{Do: do}); err != nil {
			t.Error(err)
		}
	}

	if err := os.WriteFile(filepath.Join(storeDir(), "more"), make([]byte, 1<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("on a full disk: got %v", err)
	}
	if err := l.Do(t.Context(), Order{Do: "heal"}); err != nil {
		t.Error(err)
	}
	if err := l.Kill(t.Context(), before[1]); err != nil {
		t.Error(err)
	}
	if err := l.Reclaim(t.Context(), before[2]); err != nil {
		t.Error(err)
	}

	waittest.Nil(t, "the killed task and the one that was taken back", func() error {
		for _, id := range ids() {
			if id == before[1] || id == before[2] {
				return fmt.Errorf("%s runs", id)
			}
		}
		return l.Settled(t.Context())
	})
	for _, v := range l.Status().Tasks {
		if v.ID == before[1] && (v.Exit == nil || *v.Exit != 137) {
			t.Errorf("the killed task: got %+v, want exit code 137", v)
		}
		if v.ID == before[2] && (v.Exit == nil || *v.Exit != 0) {
			t.Errorf("the task that was taken back: got %+v, want exit code 0", v)
		}
	}
}

func TestRollingUpdateFailsNoRequest(t *testing.T) {
	l := setUp(t)
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	keep, fresh := start(t, l, load.KeepAlive, 50), start(t, l, load.NewEach, 50)
	began := time.Now()
	if err := l.Deploy(t.Context(), AllAtOnce); err != nil {
		t.Error(err)
	}

	t.Logf("the update took %v", time.Since(began))
	keep.end(t, "connections kept", time.Time{})
	fresh.end(t, "a connection for each request", time.Time{})

	// What tasks have asked ECS for by now is what their role allows, no less and no more.
	used := l.API().Asked()
	dir, err := results()
	timeline, bad := os.ReadFile(filepath.Join(dir, "timeline.jsonl"))
	if err := errors.Join(err, bad); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(timeline), `"event":"protection"`) { // by the agent of the task
		used["ecs:UpdateTaskProtection"]++
	}
	if got, want := slices.Sorted(maps.Keys(used)), l.cfg.Stack.Role.Actions("ecs"); !slices.Equal(got, want) {
		t.Errorf("tasks have asked for %v, and their role allows %v", got, want)
	}
}
