//go:build linux && kubernetes

package generated

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/kubelet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestGeneratedFilesOnKubernetes(t *testing.T) {
	p := newProject(t)
	ctx := context.WithoutCancel(t.Context())
	network, err := vpc.New(ctx)
	check(t, err)
	plane, err := kubelet.StartPlane(ctx, os.Getenv("HOLDFAST_KUBERNETES"), p.logs)
	check(t, err)
	k, err := kubelet.New(ctx, kubelet.Config{
		Plane: plane, VPC: network, Logs: p.logs, Images: map[string]task.Image{name: p.image}, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	check(t, err)
	go func() { _ = k.Run(ctx) }() // it stops when the process exits
	kubectl := func(args ...string) string {
		out, err := plane.Kubectl(t.Context(), append([]string{"-n", name}, args...)...)
		check(t, err)
		return out
	}
	// rolledOut waits until exactly three pods exist, none of which is in old, and returns them.
	rolledOut := func(old string) (pods string) {
		kubectl("rollout", "status", "--timeout=10m", "deployment/"+name)
		waittest.Nil(t, "the old pods to exit", func() error {
			pods = kubectl("get", "pods", "-l", "app.kubernetes.io/name="+name, "-o", "name")
			for pod := range strings.FieldsSeq(old) {
				if strings.Contains(pods, pod) {
					return fmt.Errorf("%s still exists", pod)
				}
			}
			if len(strings.Fields(pods)) != 3 {
				return fmt.Errorf("got pods %q, want three", pods)
			}
			return nil
		})
		return pods
	}

	kubectl("apply", "-f", filepath.Join(p.dir, "deploy/kubernetes/namespace.yaml"))
	kubectl("apply", "-k", filepath.Join(p.dir, "deploy/kubernetes"))
	kubectl("create", "serviceaccount", "default") // its controller does not run here
	before := rolledOut("")
	underLoad(t, func() (string, error) {
		addr, ok := k.Endpoint(name)
		if !ok {
			return "", errors.New("the Service has no endpoint")
		}
		return netip.AddrPortFrom(addr, 9001).String(), nil
	}, func() {
		kubectl("set", "image", "deployment/"+name, name+"="+name+":2")
		rolledOut(before)
	})
}
