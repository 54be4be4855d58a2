//go:build !linux

package main

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
)

type vpcFlags struct{}

func (vpcFlags) listIneffectiveKinds() []nemesis.Kind { return nil }

func (*runCmd) onVPC(context.Context) error {
	return errors.New("--target vpc requires Linux, because it uses network namespaces")
}

func (*runCmd) plannedVPC() chaos.Target { return nil }

type labFlags struct{}

func plannedLab() chaos.Target { return nil }

func beTask() {}

func beRelease() {}

func (r *runCmd) onLab(context.Context) error {
	return errors.New("--target lab requires Linux, because it uses network namespaces")
}
