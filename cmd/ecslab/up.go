//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

type upCmd struct {
	Template      string            `default:"deploy/ecs/service.yaml" type:"path" help:"CloudFormation template of the service."`
	Parameter     map[string]string `placeholder:"NAME=VALUE" help:"Parameters of the template."`
	Program       string            `default:".bin/demo-bank" type:"path" help:"Program of the image, linked statically."`
	Command       []string          `default:"serve" help:"Arguments of the program."`
	Tasks         int               `default:"3" help:"Number of tasks."`
	Stack         string            `default:"bank" help:"Name of the stack and the service."`
	Env           map[string]string `placeholder:"NAME=VALUE" help:"Environment variables that override the template. HOLDFAST_STORE defaults to a SQLite file shared by all tasks, because the lab has no DynamoDB."`
	Compress      float64           `default:"1" help:"Factor by which to shorten the long delays of ECS and the load balancer. It is reported at startup."`
	CheckInterval time.Duration     `help:"Interval of the load balancer's checks. Default: the template's."`
}

// Run implements the command.
func (u *upCmd) Run(ctx context.Context, c *cli) error {
	raw, err := os.ReadFile(u.Template)
	if err != nil {
		return err
	}
	parameters := map[string]string{"Image": "lab:1", "Vpc": "vpc-lab", "Subnets": "subnet-1,subnet-2,subnet-3", "DesiredCount": strconv.Itoa(u.Tasks)}
	maps.Copy(parameters, u.Parameter)
	stack, err := template.Load(raw, template.Input{Parameters: parameters, Stack: u.Stack})
	if err != nil {
		return err
	}

	image, err := task.FromBinary(filepath.Join(vpc.Scratch, "images"), "lab:1", u.Program, u.Command...)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return err
	}

	timeline, err := os.Create(filepath.Join(c.Dir, "timeline.jsonl"))
	if err != nil {
		return err
	}
	defer timeline.Close() //nolint:errcheck // each line was written by itself

	l, err := lab.New(ctx, lab.Config{
		Stack: stack, Image: image, Env: u.Env, Compress: u.Compress, CheckInterval: u.CheckInterval,
		Logs: filepath.Join(c.Dir, "logs"), Timeline: timeline, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		return err
	}

	fmt.Println(l.Status().Waits)
	fmt.Printf("timeline and logs: %s\n", c.Dir)
	return errors.Join(serve(ctx, l, c.socket()), timeline.Sync())
}

// serve runs a lab and its control.
func serve(ctx context.Context, l *lab.Lab, socket string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "unix", socket)
	if err != nil {
		return fmt.Errorf("the lab's socket: %w", err)
	}
	if err := os.Chmod(socket, 0o600); err != nil {
		return err
	}

	server := &http.Server{Handler: l.Control(), ReadHeaderTimeout: 10 * time.Second}
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(listener) }) // until it is closed
	wg.Go(func() { announceReady(ctx, l) })
	err = l.Run(ctx)
	cancel()
	err = errors.Join(err, server.Close())
	wg.Wait()
	return err
}

// announceReady prints a message when the service first settles.
func announceReady(ctx context.Context, l *lab.Lab) {
	began := time.Now()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		if l.Settled(ctx) == nil {
			fmt.Printf("the service is whole after %.1f s, at %v (%s)\n", time.Since(began).Seconds(), l.Endpoints(), l.Status().Name)
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
