//go:build linux && ecslab

package generated

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestGeneratedFilesOnECS(t *testing.T) {
	p := newProject(t)
	text, err := os.ReadFile(filepath.Join(p.dir, "deploy/ecs/service.yaml"))
	check(t, err)
	stack, err := template.Load(text, template.Input{Stack: name, Parameters: map[string]string{"Image": name, "Vpc": "vpc-1", "Subnets": "subnet-1,subnet-2,subnet-3"}})
	check(t, err)
	ctx := context.WithoutCancel(t.Context())
	l, err := lab.New(ctx, lab.Config{
		Stack: stack, Image: p.image, Logs: p.logs, Compress: 15, CheckInterval: time.Second, Notice: 500 * time.Millisecond,
		Env: map[string]string{"HOLDFAST_STABLE_MARGIN": "1s", "HOLDFAST_DRAIN_IDLE": "2s"},
	})
	check(t, err)
	go func() { _ = l.Run(ctx) }() // it stops when the process exits
	running := func() (ids []string) {
		waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
		for _, task := range l.Status().Tasks {
			if task.Status == "RUNNING" {
				ids = append(ids, task.ID)
			}
		}
		return ids
	}

	before, balancers := running(), l.Endpoints()
	underLoad(t, func() (string, error) { return balancers[rand.IntN(len(balancers))].String(), nil }, func() {
		check(t, l.Deploy(t.Context(), lab.AllAtOnce))
	})
	if after := running(); len(after) != 3 || slices.ContainsFunc(after, func(id string) bool { return slices.Contains(before, id) }) {
		t.Errorf("got tasks %v after %v, want three new ones", after, before)
	}
}
