//go:build linux && kubernetes

package kubelet

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// planeEnv is the directory with the programs of the control plane.
const planeEnv = "HOLDFAST_KUBERNETES"

func TestMain(m *testing.M) {
	task.Main(func() int {
		code := m.Run()
		if dir, err := results(); err == nil && code == 0 {
			_ = os.RemoveAll(dir) // nobody needs it
		}
		return code
	})
}

// cluster is the one of this program: there is one VPC in it.
type cluster struct {
	*Kubelet
	plane *Plane
}

var (
	shared *cluster
	// results is where the logs are; they outlast tests that fail.
	results = sync.OnceValues(func() (string, error) { return os.MkdirTemp("", "kubelet") })
)

// setUp starts the cluster, and deploys the bank as the guide says.
func setUp(t *testing.T) *cluster {
	t.Helper()
	if shared != nil {
		return shared
	}
	ctx := context.WithoutCancel(t.Context())
	dir, err := results()
	if err != nil {
		t.Fatal(err)
	}

	t.Logf("logs are in %s", dir)
	network, err := vpc.New(ctx)
	if err != nil {
		t.Fatal(err)
	}

	plane, err := StartPlane(ctx, os.Getenv(planeEnv), dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("CGO_ENABLED", "0")
	image, err := task.FromBinary(filepath.Join(dir, "images"), "demo-bank", buildtest.Program(t, "cmd/demo-bank"), "serve")
	if err != nil {
		t.Fatal(err)
	}

	k, err := New(ctx, Config{
		Plane: plane, VPC: network, Logs: dir, Images: map[string]task.Image{"demo-bank": image}, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}

	go func() { _ = k.Run(ctx) }() // the program's end ends it
	c := &cluster{k, plane}
	t.Log(c.kubectl(t, "apply", "-f", "../../../../deploy/kubernetes/namespace.yaml"))
	t.Log(c.kubectl(t, "apply", "-k", "../../../../deploy/kubernetes"))
	c.kubectl(t, "-n", "bank", "create", "serviceaccount", "default") // as a controller does that does not run here
	shared = c
	return c
}

// kubectl runs a command as an administrator.
func (c *cluster) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.plane.Kubectl(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// rolledOut waits until a Deployment has all its pods, and no others run.
func (c *cluster) rolledOut(t *testing.T, pods int) {
	t.Helper()
	c.kubectl(t, "-n", "bank", "rollout", "status", "deployment/bank")
	waittest.Nil(t, "the rollout", func() error {
		var d struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, AvailableReplicas int }
		}
		if err := json.Unmarshal([]byte(c.kubectl(t, "-n", "bank", "get", "deployment", "bank", "-o", "json")), &d); err != nil {
			t.Fatal(err)
		}
		running := strings.Fields(c.kubectl(t, "-n", "bank", "get", "pods", "-l", "app.kubernetes.io/name=bank", "-o", "name"))
		if s := d.Status; s.ObservedGeneration != d.Metadata.Generation || s.Replicas != pods || s.UpdatedReplicas != pods || s.AvailableReplicas != pods || len(running) != pods {
			return fmt.Errorf("got %+v and pods %v, want %d", d, running, pods)
		}
		return nil
	})
}

// get asks the management of a pod.
func get(ctx context.Context, p Pod, path string, into any) error {
	return management.Get(ctx, p.Place.Addr.String()+":9002", path, into)
}
