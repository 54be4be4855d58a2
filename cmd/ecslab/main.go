//go:build linux

// Command ecslab simulates ECS on Fargate and a Network Load Balancer on one Linux machine. It
// runs a service from its CloudFormation template and injects faults on request:
//
//	sudo ecslab up --program .bin/demo-bank --compress 10
//	sudo ecslab status
//	sudo ecslab exec -- curl -s http://bank.elb.lab:9001/...
//	sudo ecslab kill 4f1c
//
// See docs/internals/fault-injection.md.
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
	Dir string `default:".bin/lab" type:"path" help:"Directory for the lab's socket, timeline and logs. It must not be under /run or /proc, which the lab remounts."`

	Up        upCmd        `cmd:"" help:"Run a lab until it is interrupted. Needs root."`
	Status    statusCmd    `cmd:"" help:"Show the status of the tasks."`
	Deploy    deployCmd    `cmd:"" help:"Deploy a new revision and wait until all tasks are replaced."`
	Scale     scaleCmd     `cmd:"" help:"Set the desired number of tasks."`
	Kill      tasksCmd     `cmd:"" help:"Kill processes (SIGKILL)."`
	Stop      tasksCmd     `cmd:"" help:"Stop tasks as StopTask does, with an immediate SIGTERM."`
	Spot      tasksCmd     `cmd:"" help:"Simulate a Fargate Spot interruption."`
	Pause     tasksCmd     `cmd:"" help:"Pause processes (SIGSTOP)."`
	Resume    tasksCmd     `cmd:"" help:"Resume processes (SIGCONT)."`
	Freeze    tasksCmd     `cmd:"" help:"Freeze tasks as on a hung host, where even SIGKILL is delayed."`
	Thaw      tasksCmd     `cmd:"" help:"Resume frozen tasks."`
	Vanish    tasksCmd     `cmd:"" help:"Disconnect tasks from the network."`
	Return    tasksCmd     `cmd:"" help:"Reconnect tasks to the network."`
	Flap      flapCmd      `cmd:"" help:"Disconnect and reconnect tasks five times."`
	Partition partitionCmd `cmd:"" help:"Isolate tasks or a zone."`
	Fault     faultCmd     `cmd:"" help:"Inject a platform fault: throttle, hold-dns, silence-dns or fill-disk."`
	Heal      healCmd      `cmd:"" help:"Revert all faults."`
	Exec      execCmd      `cmd:"" help:"Run a program in the clients' network."`
}

func main() {
	task.Init() // does not return in a process that is to be a task
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	var c cli
	parser, err := kong.New(&c, kong.Name("ecslab"), kong.UsageOnError(),
		kong.Description("Simulates ECS and a Network Load Balancer on this machine, using the service's CloudFormation template."))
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
