//go:build linux && ecslab

package spike

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const nodeCount = 3

// network is shared, because a process can have only one.
var network = sync.OnceValues(func() (*vpc.VPC, error) { return vpc.New(context.Background()) })

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type cluster struct {
	t         *testing.T
	store     *database.Server
	fleet     *fleet.Fleet
	nodes     []*fleet.Node
	unhealthy [nodeCount]atomic.Bool
	// sessionChanges counts both the losses and the returns of sessions.
	sessionChanges atomic.Int64
}

// buildReadmeProgram returns a script that runs the README's program. It removes the last argument, which is a flag
// of the demo bank.
func buildReadmeProgram(t *testing.T) string {
	t.Helper()
	readme, err := os.ReadFile("../../../README.md")
	check(t, err)
	_, source, _ := strings.Cut(string(readme), "```go\n")
	source, _, _ = strings.Cut(source, "```")

	program := filepath.Join(t.TempDir(), "bank")
	check(t, os.WriteFile(program+".go", []byte(source), 0o600))
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	check(t, os.WriteFile(program+".sh", []byte("#!/usr/bin/env bash\n"+`exec "${0%.sh}" "${@:1:$#-1}"`), 0o755))
	return program + ".sh"
}

// readTaskSettings returns the limits of a task and the variables that affect a spike, as the ECS template sets them.
func readTaskSettings(t *testing.T) (cpus float64, memory int64, env []string) {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/ecs/service.yaml")
	check(t, err)
	stack, err := template.Load(text, template.Input{Parameters: map[string]string{
		"Image": "bank", "Vpc": "vpc-1", "Subnets": "subnet-1", "Size": *size,
	}})
	check(t, err)

	units, err := strconv.ParseFloat(stack.Task.CPU, 64)
	check(t, err)
	mib, err := strconv.ParseInt(stack.Task.Memory, 10, 64)
	check(t, err)

	override := map[string]string{}
	for pair := range strings.FieldsSeq(*extraEnv) {
		name, value, _ := strings.Cut(pair, "=")
		override[name] = value
	}
	variables, err := stack.Environment(override)
	check(t, err)

	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if strings.HasPrefix(name, "GO") {
			env = append(env, name+"="+variables[name])
		}
	}
	return units / 1024, mib << 20, append(env, "HOLDFAST_SHED_LOAD="+strconv.FormatBool(*shed))
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	logs, err := os.MkdirTemp("", "spike") //nolint:usetesting // the logs must outlive a failed test
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs are in %s", logs)
			return
		}
		check(t, os.RemoveAll(logs))
	})

	c := &cluster{t: t}
	net, err := network()
	check(t, err)
	c.store, err = database.Start(t.Context(), net, logs)
	check(t, err)
	t.Cleanup(func() { check(t, c.store.Stop()) })

	cpus, memory, env := readTaskSettings(t)
	t.Logf("each node has %v CPUs, %d MiB and the variables %v", cpus, memory>>20, env)
	c.fleet = fleet.New(net, slog.New(slog.DiscardHandler), fleet.Config{
		Bin: buildReadmeProgram(t), Logs: logs, Name: "spike", Profile: "default", Nodes: nodeCount, Quota: cpus, Memory: memory,
		Store: c.store.URL(), Env: env,
		Heard: func(_ *fleet.Node, e fleet.Entry) {
			if e.Msg == "session changed" {
				c.sessionChanges.Add(1)
			}
		},
	})
	var checks sync.WaitGroup
	t.Cleanup(func() {
		checks.Wait()
		check(t, c.fleet.Destroy(context.WithoutCancel(t.Context())))
	})
	check(t, c.fleet.Form(t.Context()))

	c.sessionChanges.Store(0)
	t.Cleanup(func() { t.Logf("the nodes have lost about %d sessions", (c.sessionChanges.Load()+1)/2) })

	c.nodes = c.fleet.Live()
	for i := range c.nodes {
		checks.Go(func() { c.checkHealth(i) })
	}
	return c
}

// checkHealth imitates the load balancer of the ECS template, which needs two equal results to change a target's state.
func (c *cluster) checkHealth(i int) {
	for last := true; wait.Sleep(c.t.Context(), 5*time.Second); {
		ready := c.fleet.Ready(c.t.Context(), c.nodes[i])
		if ready == last {
			c.unhealthy[i].Store(!ready)
		}
		last = ready
	}
}

// pickAddr returns the address of a healthy node, or of any node if none is healthy.
func (c *cluster) pickAddr() string {
	order := rand.Perm(nodeCount)
	for _, i := range order {
		if !c.unhealthy[i].Load() {
			return c.nodes[i].API()
		}
	}
	return c.nodes[order[0]].API()
}

func (c *cluster) describeNodes() string {
	var parts []string
	for i, n := range c.nodes {
		_, memory := n.Usage()
		parts = append(parts, fmt.Sprintf("%d MiB, healthy %t", memory>>20, !c.unhealthy[i].Load()))
	}
	return strings.Join(parts, "; ")
}

func (c *cluster) wantRunning(nodes ...*fleet.Node) {
	for _, n := range nodes {
		if n.Ended() {
			c.t.Errorf("%s has exited: %v", n.Name, n.Err())
		}
	}
}
