package app

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/kubepod"
)

// defaultAppVersion is the default of --app-version.
const defaultAppVersion = "0.0.0"

// detectPlatform sets cfg.Task or cfg.Pod if the node runs on ECS or Kubernetes, and takes the
// address and the version from there unless flags set them.
func (f *nodeFlags) detectPlatform(ctx context.Context, cfg *holdfast.Config) error {
	if f.Advertise != "" {
		cfg.Logger.InfoContext(ctx, "using the configured address", slog.String("advertise", f.Advertise))
	}
	if err := f.detectTask(ctx, cfg); err != nil {
		return err
	}
	f.detectPod(ctx, cfg)
	if cfg.Task != nil || cfg.Pod != nil {
		f.listenOnIPv6()
	}
	return nil
}

func (f *nodeFlags) detectTask(ctx context.Context, cfg *holdfast.Config) error {
	task, found, err := readTask(ctx)
	if !found {
		return err
	}
	if f.Advertise == "" {
		addr, err := task.Addr()
		if err != nil {
			return err
		}
		f.Advertise = addr.String()
		cfg.Logger.InfoContext(ctx, "using the address of the task", slog.String("advertise", f.Advertise), slog.String("container", task.Container))
	}

	if f.AppVersion == defaultAppVersion {
		f.AppVersion = task.Revision
	}
	cfg.Task = &task
	return nil
}

// detectPod only logs a warning if the pod cannot be read, because a node can run without it.
func (f *nodeFlags) detectPod(ctx context.Context, cfg *holdfast.Config) {
	pod, err := kubepod.Read(ctx)
	if errors.Is(err, kubepod.ErrNotKubernetes) {
		return
	}
	f.Refusals = cmp.Or(f.Refusals, string(holdfast.DistrustRefusals)) // even if the pod cannot be read
	if err != nil {
		cfg.Logger.WarnContext(ctx, "the pod is unknown: the node gets no version from its rollout, and other nodes cannot prove that it has exited", slog.Any("error", err))
		return
	}
	if f.Advertise == "" && pod.IP.IsValid() {
		f.Advertise = pod.IP.String()
	}
	if f.AppVersion == defaultAppVersion && pod.Revision != "" {
		f.AppVersion = pod.Revision
	}
	cfg.Pod = &pod
}

// listenOnIPv6 makes a node that advertises an IPv6 address listen on IPv6 as well.
func (f *nodeFlags) listenOnIPv6() {
	if ip, err := netip.ParseAddr(f.Advertise); err == nil && ip.Is6() {
		for _, addr := range []*string{&f.APIAddr, &f.ManagementAddr, &f.ClusterAddr} {
			if port, ok := strings.CutPrefix(*addr, allInterfaces+":"); ok {
				*addr = "[::]:" + port
			}
		}
	}
}
