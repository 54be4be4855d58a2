//go:build linux && ecslab

package lab

import (
	"cmp"
	"context"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// stacks applies the commands of deploy/ecs/up to the lab.
type stacks struct {
	t          *testing.T
	services   map[string]*Lab
	parameters map[string]map[string]string
}

// up creates or updates a stack, and waits until its service is stable.
func (s stacks) up(arguments string) {
	t, blue := s.t, s.services["bank"]
	given := map[string]string{}
	for argument := range strings.FieldsSeq(arguments) {
		if name, value, _ := strings.Cut(argument, "="); value != "…" {
			given[name] = value
		}
	}

	name := cmp.Or(given["Stack"], "bank")
	if peer, ok := given["Peer"]; ok {
		given["PeerService"], given["PeerGroup"] = peer, ""
		if peer != "" {
			given["PeerCluster"], given["PeerGroup"] = s.services[peer].cfg.Stack.Cluster, "sg-1"
		}
	}
	delete(given, "Stack")
	delete(given, "Peer")
	if s.parameters[name] == nil {
		s.parameters[name] = maps.Clone(blue.cfg.Stack.Input.Parameters)
	}
	maps.Copy(s.parameters[name], given)

	raw, err := os.ReadFile("../../deploy/ecs/service.yaml")
	s.check(err)
	stack, err := template.Load(raw, template.Input{Stack: name, Parameters: s.parameters[name]})
	s.check(err)
	if s.services[name] == nil {
		s.create(name, stack)
	}

	l := s.services[name]
	l.mu.Lock()
	l.role = stack.Role
	running := l.revisions[len(l.revisions)-1].Environment
	l.mu.Unlock()

	env, err := stack.Environment(l.cfg.Env)
	s.check(err)
	if !maps.Equal(env, running) {
		revision, err := l.Register("", env)
		s.check(err)
		s.check(l.DeployRevision(t.Context(), revision, AllAtOnce))
	}
	s.check(l.Scale(t.Context(), int(stack.Service.DesiredCount)))
	waittest.Nil(t, "the stack "+name, func() error { return l.Settled(t.Context()) })
}

// create runs another service in the account until the test ends.
func (s stacks) create(name string, stack *template.Stack) {
	cfg := s.services["bank"].cfg
	cfg.Stack = stack
	ctx, cancel := context.WithCancel(context.WithoutCancel(s.t.Context()))
	l, err := newService(ctx, cfg, s.services["bank"].account)
	s.check(err)
	s.services[name] = l

	stopped := make(chan error)
	go func() { stopped <- l.runTasks(ctx, nil) }()
	s.t.Cleanup(func() {
		cancel()
		s.check(<-stopped)
	})
}

func (s stacks) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Runs the commands of the guide under traffic, and then returns to blue. Both services share a store, so green's tasks
// become ready only if they have joined blue's cluster.
func TestBlueGreenGuide(t *testing.T) {
	blue := setUp(t)
	waittest.Nil(t, "the service", func() error { return blue.Settled(t.Context()) })
	s := stacks{t, map[string]*Lab{"bank": blue}, map[string]map[string]string{}}

	guide, err := os.ReadFile("../../docs/how-to/ecs.md")
	s.check(err)
	_, section, _ := strings.Cut(string(guide), "## Blue/green deployments")
	commands := regexp.MustCompile(`(?m)^deploy/ecs/up bank (.*)`).FindAllStringSubmatch(section, -1)
	if len(commands) != 4 {
		t.Fatalf("got %d commands, want three that start green and one that stops blue", len(commands))
	}

	toBlue := start(t, blue, load.NewEach, 20)
	for _, command := range commands[:3] {
		s.up(command[1])
	}
	toBlue.end(t, "blue", time.Time{})

	toGreen := start(t, s.services["bank-green"], load.NewEach, 20)
	s.up(commands[3][1])
	s.up("DesiredCount=3")
	toGreen.end(t, "green", time.Time{})

	s.up("Stack=bank-green DesiredCount=0")
	s.up("Peer=")
}
