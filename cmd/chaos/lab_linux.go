package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/labtarget"
)

type labFlags struct {
	Template string  `default:"deploy/ecs/service.yaml" type:"path" group:"Target lab" help:"CloudFormation template of the service."`
	Compress float64 `default:"15" group:"Target lab" help:"Factor by which to shorten the long delays of ECS and the load balancer."`
}

// beTask does not return in a process that is to be a task of the lab.
func beTask() { task.Init() }

func plannedLab() chaos.Target { return &labtarget.Target{} }

// onLab restarts the program in new namespaces, and runs the scenario on a lab there. The clients send their requests
// to the lab's load balancer.
func (r *runCmd) onLab(ctx context.Context) error {
	entered, code, err := lab.Enter()
	if err != nil {
		return err
	}
	if !entered {
		if code != 0 {
			return &exitError{code}
		}
		return nil
	}

	raw, err := os.ReadFile(r.Lab.Template)
	if err != nil {
		return err
	}
	stack, err := template.Load(raw, template.Input{Stack: "bank", Parameters: map[string]string{
		"Image": "lab:1", "Vpc": "vpc-lab", "Subnets": "subnet-1,subnet-2,subnet-3", "DesiredCount": strconv.Itoa(r.VPC.Tasks),
	}})
	if err != nil {
		return err
	}

	image, err := task.FromBinary(filepath.Join(vpc.Scratch, "images"), "lab:1", r.VPC.Bin, "serve")
	if err != nil {
		return fmt.Errorf("%w: build a static one with 'CGO_ENABLED=0 go build -o .bin/demo-bank ./cmd/demo-bank', or name another with --bin", err)
	}

	logs := filepath.Join(r.Out, r.name()+".logs")
	if err := errors.Join(os.RemoveAll(logs), os.MkdirAll(logs, 0o755)); err != nil {
		return err
	}
	timeline, err := os.Create(filepath.Join(logs, "timeline.jsonl"))
	if err != nil {
		return err
	}
	defer timeline.Close() //nolint:errcheck // each line was written by itself

	log := logger(r.LogLevel)
	l, err := lab.New(ctx, lab.Config{
		Stack: stack, Image: image, Compress: r.Lab.Compress, Logs: logs, Timeline: timeline, Logger: log,
		Env: map[string]string{"HOLDFAST_OWNERS": net.JoinHostPort(vpc.Own().String(), registryPort)},
	})
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintln(stdout(), l.Status().Waits)
	return r.runWithRegistry(ctx, labtarget.New(l), lab.StoreURL(), log)
}
