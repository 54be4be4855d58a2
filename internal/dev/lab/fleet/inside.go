//go:build linux

package fleet

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

// Inside does work in namespaces of its own, see [task.Enter], until it is done or a
// signal ends its ctx, and returns the exit code for main. An error comes with the
// code 1.
func Inside(work func(ctx context.Context) error) (code int, err error) {
	entered, code, err := task.Enter()
	if err != nil {
		return 1, err
	}
	if !entered {
		return code, nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := work(ctx); err != nil {
		return 1, err
	}
	return 0, nil
}

// Main is the main function of a program that measures nodes. It parses the flags, to which it adds
// -bin and -logs, and does the work in namespaces of its own. check says what is wrong with the
// other flags.
func Main(logs string, check func() error, work func(ctx context.Context, network *vpc.VPC, cfg Config) error) {
	cfg := Config{Profile: "default"}
	flag.StringVar(&cfg.Bin, "bin", ".bin/demo-bank", "the demo-bank to start")
	flag.StringVar(&cfg.Logs, "logs", logs, "directory for the logs of the nodes, and other results")
	flag.Parse()
	err := check()
	if flag.NArg() > 0 {
		err = fmt.Errorf("there are arguments besides flags: %q", flag.Args())
	}

	code := 1
	if err == nil {
		code, err = Inside(func(ctx context.Context) error {
			if _, err := os.Stat(cfg.Bin); err != nil {
				return fmt.Errorf("%w: build it with 'make build', or name another with -bin", err)
			}
			network, err := vpc.New(ctx)
			bin, bad := filepath.Abs(cfg.Bin)
			if err := errors.Join(err, bad, os.MkdirAll(cfg.Logs, 0o755)); err != nil {
				return err
			}
			cfg.Bin = bin
			return work(ctx, network, cfg)
		})
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
	}
	os.Exit(code)
}
