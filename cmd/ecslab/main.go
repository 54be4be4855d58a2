//go:build linux

// Command ecslab simulates ECS on Fargate and a Network Load Balancer on one Linux machine. It
// runs a service from its CloudFormation template and injects faults on request:
//
//	sudo ecslab up --program .bin/demo-bank --compress 10
//	sudo ecslab status
//	sudo ecslab exec -- curl -s http://bank.elb.lab:9001/...
//	sudo ecslab kill 4f1c
//
// See docs/how-to/break-it.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
)

const (
	exitFailure = 1
	exitUsage   = 2
)

type cli struct {
	Dir string `default:".bin/lab" type:"path" help:"Directory of the lab: its socket, timeline and logs. Not below /run or /proc, which the lab has of its own."`

	Up        upCmd        `cmd:"" help:"Run a lab until it is interrupted. Needs root."`
	Status    statusCmd    `cmd:"" help:"Tell what runs."`
	Deploy    deployCmd    `cmd:"" help:"Replace all tasks by those of a new revision, and wait for it."`
	Scale     scaleCmd     `cmd:"" help:"Change how many tasks there should be."`
	Kill      tasksCmd     `cmd:"" help:"Kill processes at once (SIGKILL)."`
	Stop      tasksCmd     `cmd:"" help:"Stop tasks as StopTask does (SIGTERM at once)."`
	Spot      tasksCmd     `cmd:"" help:"Take tasks back as Fargate Spot does."`
	Pause     tasksCmd     `cmd:"" help:"Hold processes (SIGSTOP)."`
	Resume    tasksCmd     `cmd:"" help:"Let processes go on (SIGCONT)."`
	Freeze    tasksCmd     `cmd:"" help:"Hold all of a task as a hung host does: SIGKILL waits, too."`
	Thaw      tasksCmd     `cmd:"" help:"End a freeze."`
	Vanish    tasksCmd     `cmd:"" help:"Take the network cable out."`
	Return    tasksCmd     `cmd:"" help:"Put the network cable back."`
	Flap      flapCmd      `cmd:"" help:"Take the network cable out and in, five times."`
	Partition partitionCmd `cmd:"" help:"Cut tasks, or a zone, from all others."`
	Fault     faultCmd     `cmd:"" help:"Break something of the platform: throttle, hold-dns, silence-dns, fill-disk."`
	Heal      healCmd      `cmd:"" help:"End all faults."`
	Exec      execCmd      `cmd:"" help:"Run a program where the clients are."`
}

func main() {
	task.Init() // does not return in a process that is to be a task
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	var c cli
	parser, err := kong.New(&c, kong.Name("ecslab"), kong.UsageOnError(),
		kong.Description("ECS and a Network Load Balancer on this machine, from the template that is deployed."))
	if err != nil {
		return fail(err, exitFailure)
	}
	if len(args) == 0 {
		args = []string{"--help"}
	}
	parsed, err := parser.Parse(args)
	if err != nil {
		return fail(fmt.Errorf("%w (see 'ecslab --help')", err), exitUsage)
	}
	if parsed.Selected().Name == "up" {
		entered, code, err := lab.Enter()
		if err != nil {
			return fail(err, exitFailure)
		}
		if !entered {
			return code
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	parsed.BindTo(ctx, (*context.Context)(nil))
	if err := parsed.Run(&c, parsed.Selected().Name); err != nil && !errors.Is(err, context.Canceled) {
		return fail(err, exitFailure)
	}
	return 0
}

func fail(err error, code int) int {
	fmt.Fprintf(os.Stderr, "ecslab: %v\n", err)
	return code
}
