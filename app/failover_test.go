package app_test

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sbr"
)

// findSetting returns the field of cfg at a path such as "Timing.Lease".
func findSetting(cfg *holdfast.Config, path string) reflect.Value {
	v := reflect.ValueOf(cfg).Elem()
	for name := range strings.SplitSeq(path, ".") {
		v = v.FieldByName(name)
	}
	return v
}

// readEffectiveConfig runs a program as Main does, and returns the configuration of the running node and its log.
func readEffectiveConfig(t *testing.T, p app.Program, flags string) (cfg holdfast.Config, log string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	defer slog.SetDefault(slog.Default())

	p.Background = func(_ context.Context, node *holdfast.Node) error {
		defer stop()

		// A node does not export its configuration, in which it has resolved all defaults.
		field := reflect.ValueOf(node).Elem().FieldByName("nodeState").Elem().FieldByName("cfg")
		reflect.ValueOf(&cfg).Elem().Set(reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem())
		return nil
	}

	addrs := porttest.Addrs(t, 3)
	args := []string{
		"serve", "--journal=memory", "--advertise=127.0.0.1", "--stable-margin=1ms",
		"--api-addr=" + addrs[0], "--management-addr=" + addrs[1], "--cluster-addr=" + addrs[2],
	}

	var out strings.Builder
	if code := p.Run(ctx, append(args, strings.Fields(flags)...), &out, &out); code != 0 {
		t.Fatalf("got exit code %d, want 0: %s", code, &out)
	}
	return cfg, out.String()
}

type noEvidence struct{}

func (noEvidence) Stopped(context.Context, []member.Node) ([]member.NodeID, error) { return nil, nil }

// Each failover and shutdown setting of a program is in effect, unless a flag overrides it.
func TestSettingsReachNode(t *testing.T) {
	slowtest.Skip(t)

	fast, tested := cluster.FastTiming(), map[string]bool{}
	for _, tt := range []struct {
		path       string
		value      any
		flag       string
		overridden any
	}{
		{"StoreTimeout", time.Hour, "", nil},
		{"StoreLostAfter", time.Hour, "", nil},
		{"Timing.Heartbeat", 1100 * time.Millisecond, "--profile=fast", fast.Heartbeat},
		{"Timing.LeaderLease", time.Second, "--profile=fast", fast.LeaderLease},
		{"Timing.SessionTTL", 4 * time.Second, "--profile=fast", fast.SessionTTL},
		{"Timing.Renew", 300 * time.Millisecond, "--profile=fast", fast.Renew},
		{"Timing.StableAfter", time.Minute, "--profile=fast", fast.StableAfter},
		{"Timing.LostAfter", time.Minute, "--profile=fast", fast.LostAfter},
		{"Timing.HintBackoff", time.Second, "--profile=fast", fast.HintBackoff},
		{"Timing.Lease", time.Hour, "--profile=fast", time.Minute},
		{"Timing.Patience", time.Hour, "--patience=0s", time.Duration(0)},
		{"SplitBrain.Strategy", sbr.KeepOldest{Strict: true}, "--split-brain=down-all", sbr.DownAll{}},
		{"SplitBrain.MaxVoters", 9, "--max-voters=0", 0},
		{"SplitBrain.RequireHalf", true, "--require-half=false", false},
		{"SplitBrain.KnownRoles", []string{"core"}, "--known-roles=web", []string{"web"}},
		{"Evidence", noEvidence{}, "", nil},
		{"Refusals", holdfast.DistrustRefusals, "--refusals=trust", holdfast.TrustRefusals},
		{"Handoff.Barrier", time.Minute, "", nil},
		{"Handoff.Drain", time.Minute, "", nil},
		{"DrainIdle", time.Millisecond, "--drain-idle=2ms", 2 * time.Millisecond},
		{"Shutdown.Deadline", time.Hour, "--shutdown-deadline=1m", time.Minute},
		{"Shutdown.StopTimeout", time.Hour, "", nil},
		{"Shutdown.Phases", []cs.Phase{{Name: cs.ServiceStop, Timeout: 4 * time.Second}}, "", nil},
		{"Shutdown.PhaseTimeout", time.Second, "", nil},
		{"Shutdown.Reasons", map[cs.Reason]cs.ReasonFacts{cs.CustomReason: {Name: "own", ExitCode: 42}}, "", nil},
	} {
		tested[tt.path] = true
		t.Run(tt.path, func(t *testing.T) {
			wants := map[string]any{tt.flag: tt.overridden}
			wants[""] = tt.value

			for flag, want := range wants {
				p, notified := shop(), false
				p.Config.Shutdown.Events.Started = func(cs.Reason) { notified = true }
				findSetting(&p.Config, tt.path).Set(reflect.ValueOf(tt.value))

				cfg, _ := readEffectiveConfig(t, p, flag)
				if got := findSetting(&cfg, tt.path).Interface(); !reflect.DeepEqual(got, want) || !notified {
					t.Errorf("flags %q: got %v and a shutdown event: %v, want %v and true", flag, got, notified, want)
				}
			}
		})
	}

	tested["Shutdown.Events"], tested["Shutdown.Logger"] = true, true // in every row; ignored by nodes
	for _, group := range []string{"Timing", "SplitBrain", "Handoff", "Shutdown"} {
		for _, field := range reflect.VisibleFields(findSetting(&holdfast.Config{}, group).Type()) {
			if !tested[group+"."+field.Name] {
				t.Errorf("the table has no row for %s.%s", group, field.Name)
			}
		}
	}
}

func TestLeaseFollowsStoreLostAfter(t *testing.T) {
	slowtest.Skip(t)

	for _, tt := range []struct {
		lostAfter, lease time.Duration
		flags, want      string
	}{
		{0, 0, "", "1m0s"},
		{-1, 0, "", "none"},
		{-1, 0, "--profile=fast", "none"},
		{time.Hour, 0, "--profile=default", "1h0m0s"},
		{-1, time.Minute, "", "1m0s"},
		{-1, time.Minute, "--profile=fast", "1m0s"},
		{-1, -1, "--profile=fast", "none"},
	} {
		direct, hooked := shop(), shop()
		direct.Config.StoreLostAfter, direct.Config.Timing.Lease = tt.lostAfter, tt.lease
		hooked.Setup = func(_ context.Context, env *app.Env) error {
			env.Config.StoreLostAfter = tt.lostAfter
			if tt.lease != 0 {
				env.Config.Timing.Lease = tt.lease
			}
			return nil
		}

		for place, p := range map[string]app.Program{"Config": direct, "Setup": hooked} {
			if cfg, log := readEffectiveConfig(t, p, tt.flags); !strings.Contains(log, `"lease":"`+tt.want+`"`) {
				t.Errorf("%+v in %s: got the lease %v and the log %s", tt, place, cfg.Timing.Lease, log)
			}
		}
	}
}

func TestLeaseOfTimingFunctions(t *testing.T) {
	slowtest.Skip(t)

	for _, timing := range []cluster.Timing{cluster.DefaultTiming(), cluster.FastTiming()} {
		p := shop()
		p.Config.Timing, p.Config.StoreLostAfter = timing, 3*time.Minute
		if _, log := readEffectiveConfig(t, p, ""); timing.Validate() != nil || !strings.Contains(log, `"lease":"3m0s"`) {
			t.Errorf("%+v: got %v and the log %s, want a lease of 3 minutes", timing, timing.Validate(), log)
		}
	}
}

func TestStoreLostAfterFlag(t *testing.T) {
	slowtest.Skip(t)

	for _, tt := range []struct {
		lostAfter, lease time.Duration // of the program
		variable, flags  string
		want             time.Duration
		wantLease        string
	}{
		{0, 0, "3m", "", 3 * time.Minute, "3m0s"},
		{0, 0, "3m", "--store-lost-after=2m --profile=fast", 2 * time.Minute, "2m0s"},
		{0, 0, "", "--store-lost-after=-1s", -time.Second, "none"},
		{time.Hour, 0, "", "", time.Hour, "1h0m0s"},
		{time.Hour, 0, "3m", "", 3 * time.Minute, "3m0s"},
		{0, time.Minute, "3m", "", 3 * time.Minute, "3m0s"},
		{0, time.Hour, "3m", "", 3 * time.Minute, "1h0m0s"},
		{0, -1, "3m", "", 3 * time.Minute, "none"},
	} {
		t.Setenv("HOLDFAST_STORE_LOST_AFTER", tt.variable)
		p := shop()
		p.Config.StoreLostAfter, p.Config.Timing.Lease = tt.lostAfter, tt.lease
		if cfg, log := readEffectiveConfig(t, p, tt.flags); cfg.StoreLostAfter != tt.want || !strings.Contains(log, `"lease":"`+tt.wantLease+`"`) {
			t.Errorf("%+v: got %v and the log %s", tt, cfg.StoreLostAfter, log)
		}
	}
}
