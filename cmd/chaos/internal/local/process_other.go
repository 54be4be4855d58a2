//go:build !unix

package local

import (
	"context"
	"errors"
	"os/exec"
)

var errNoSignals = errors.New("local nodes need Unix signals; on Windows, use WSL")

type group struct{}

func startGroup(context.Context, *exec.Cmd) (*group, error) { return nil, errNoSignals }

func (*group) kill() error   { return errNoSignals }
func (*group) pause() error  { return errNoSignals }
func (*group) resume() error { return errNoSignals }
func (*group) close()        {}
