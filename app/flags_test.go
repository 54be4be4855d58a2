package app

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/sbr"
)

type ownFlags struct {
	Tenants            List          `arg:"--tenants,env:HOLDFAST_TENANTS" default:"tenant-a,tenant-b"`
	RequestTimeout     time.Duration `arg:"--request-timeout,env:HOLDFAST_REQUEST_TIMEOUT" default:"10s"`
	RemittanceDeadline time.Duration `arg:"--remittance-deadline,env:HOLDFAST_REMITTANCE_DEADLINE"`
	RemittanceAttempts int           `arg:"--remittance-attempts"`
}

func testProgram() Program {
	return Program{Config: holdfast.Config{Cluster: "test"}, Flags: &ownFlags{}}
}

// parsed parses a command line and returns the command's standard flags.
func parsed[F any](p Program, name string, args ...string) (*F, *invocation, error) {
	p = p.withDefaults()
	commands := p.commands()
	c := commands[slices.IndexFunc(commands, func(c command) bool { return c.name == name })]
	line, err := p.parse(c, args, io.Discard)
	flags, _ := c.flags[0].(*F)
	return flags, &invocation{program: p, line: line}, err
}

// configured returns the configuration with which serve would start a node.
func configured(t *testing.T, p Program, args string) (holdfast.Config, error) {
	t.Helper()
	f, in, err := parsed[nodeFlags](p, "serve", strings.Fields(args)...)
	if err != nil {
		t.Fatal(err)
	}
	return f.configure(t.Context(), in, slog.New(slog.DiscardHandler))
}

type served struct {
	*nodeFlags
	*ownFlags
}

func parseServe(args ...string) (served, error) {
	p, own := testProgram(), &ownFlags{}
	p.Flags = own
	f, _, err := parsed[nodeFlags](p, "serve", args...)
	return served{f, own}, err
}

func TestServeRejectsContradictions(t *testing.T) {
	tests := []struct {
		name, args, want string
	}{
		{"defaults", "", ""},
		{"as dev starts it", "--contact-points=127.0.0.1:1,127.0.0.1:2 --required-contact-points=2", ""},
		{"address without a port", "--api-addr=localhost", "--api-addr \"localhost\" must be host:port"},
		{"port 0", "--cluster-addr=0.0.0.0:0", "--cluster-addr \"0.0.0.0:0\" must be"},
		{"one port twice", "--api-addr=0.0.0.0:9002", "--api-addr and --management-addr have the same port 9002"},
		{"two bind hosts", "--cluster-addr=127.0.0.1:25520", "listen on different hosts"},
		{"advertise a name", "--advertise=localhost", "must be an IP address"},
		{"advertise everything", "--advertise=0.0.0.0", "--advertise \"0.0.0.0\""},
		{"more required than there are", "--contact-points=a:1,b:1 --required-contact-points=3", "it must be 1 to 2"},
		{"discovery", "--discovery=dns:bank.local --required-contact-points=3", ""},
		{"two discoveries", "--discovery=dns:bank.local;file:nodes --required-contact-points=3", ""},
		{"discovery without a number", "--discovery=dns:bank.local", "--required-contact-points is 0: with --discovery"},
		{"discovery and contact points", "--discovery=dns:bank.local --contact-points=a:1", "choose one"},
		{"contact point without sense", "--contact-points=a:b:c", "--contact-points"},
		{"memory for several", "--journal=memory --contact-points=a:1,b:1", "--journal memory serves one node only"},
		{"nothing to join", "--no-new-cluster-enabled", "there is nothing to join"},
		{"drain longer than the shutdown", "--drain-idle=60s", "--drain-idle is 1m0s: it must be 0 to less than 1m0s"},
		{"no time to shut down", "--shutdown-deadline=0s", "--shutdown-deadline"},
		{"a strategy", "--split-brain=static-quorum --split-brain-param=quorum-size=2 --contact-points=a:1,b:1,c:1 --patience=1m", ""},
		{"even number of voters", "--max-voters=8", "--max-voters must be"},
		{"unknown strategy", "--split-brain=keep-all", `strategy "keep-all" is unknown: use keep-majority`},
		{"unknown parameter", "--split-brain-param=quorum-size=2", `keep-majority: parameter "quorum-size" is unknown`},
		{"no quorum size", "--split-brain=static-quorum", "quorum-size is 0"},
		{"quorum above the members", "--split-brain=static-quorum --split-brain-param=quorum-size=3", "quorum-size=3 exceeds the number of members, which is 1 according to --contact-points"},
		{"quorum with discovery", "--split-brain=static-quorum --split-brain-param=quorum-size=2 --discovery=dns:bank.local --required-contact-points=1", ""},
		{"quorum of half", "--split-brain=static-quorum --split-brain-param=quorum-size=1 --contact-points=a:1,b:1", "quorum-size=1 allows at most 1 members, but --contact-points lists 2"},
		{"unknown role", "--roles=web,api --split-brain-param=role=core", "role=core: no such role"},
		{"known role", "--roles=web --known-roles=core,web --split-brain-param=role=core", ""},
		{"negative patience", "--patience=-1s", "--patience is -1s"},
		{"half of a certificate", "--cluster-tls-cert=a --cluster-tls-ca=b", "--cluster-tls-cert, --cluster-tls-key and --cluster-tls-ca must be set together"},
		{"half of another", "--management-tls-key=a", "--management-tls-cert and --management-tls-key must be set together"},
		{"operators without a certificate", "--management-tls-client-ca=a", "need --management-tls-cert"},
		{"certificates", "--cluster-tls-cert=a --cluster-tls-key=b --cluster-tls-ca=c --management-tls-cert=a --management-tls-key=b --management-tls-client-ca=c --management-tls-client-for=ops --tls-server-name=n", ""},
		{"a name without certificates", "--tls-server-name=n", "--tls-server-name needs"},
		{"more traces than requests", "--trace-ratio=2", "--trace-ratio is 2"},
		{"negative margin", "--stable-margin=-1s", "--stable-margin is -1s"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := configured(t, testProgram(), tt.args)
			if (tt.want == "" && err != nil) || (tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want))) {
				t.Errorf("serve %s: got %v, want %q", tt.args, err, tt.want)
			}
		})
	}
}

func TestFlagsOverrideVariables(t *testing.T) {
	t.Setenv("HOLDFAST_CONTACT_POINTS", "10.0.0.1:9002,10.0.0.2:9002")
	t.Setenv("HOLDFAST_NEW_CLUSTER_ENABLED", "false")
	t.Setenv("HOLDFAST_ZONE", "a")
	c, err := configured(t, testProgram(), "--zone=b")
	if err != nil || c.Bootstrap.RequiredContactPoints != 2 || !c.Bootstrap.JoinOnly || c.Zone != "b" {
		t.Errorf("got %+v, zone %q, %v, want the variables and zone b", c.Bootstrap, c.Zone, err)
	}

	c, err = configured(t, testProgram(), "--contact-points=10.0.0.3:9002 --new-cluster-enabled --zone=")
	if err != nil || c.Bootstrap.RequiredContactPoints != 1 || c.Bootstrap.JoinOnly || c.Zone != "" {
		t.Errorf("got %+v, zone %q, %v, want the flags", c.Bootstrap, c.Zone, err)
	}
	t.Setenv("HOLDFAST_NEW_CLUSTER_ENABLED", "true")
	if c, err = configured(t, testProgram(), "--no-new-cluster-enabled"); err != nil || !c.Bootstrap.JoinOnly {
		t.Errorf("got %+v, %v, want JoinOnly", c.Bootstrap, err)
	}

	t.Setenv("HOLDFAST_LOG_LEVEL", "debug")
	t.Setenv("HOLDFAST_SPLIT_BRAIN_PARAM", "role=a;quorum-size=2")
	f, err := parseServe("--split-brain-param=role=b", "--split-brain-param", "x=y=z;v=")
	if want := (parameters{"role": "b", "quorum-size": "2", "x": "y=z", "v": ""}); err != nil || f.LogLevel != slog.LevelDebug || !reflect.DeepEqual(f.SplitBrainParam, want) {
		t.Errorf("got %v, %v, %v, want %v and debug", f.SplitBrainParam, f.LogLevel, err, want)
	}
}

// The program's configuration is never silently replaced by the default of a flag.
func TestConfigProvidesDefaults(t *testing.T) {
	timing := cluster.DefaultTiming()
	timing.Lease = time.Hour
	p := Program{Config: holdfast.Config{
		Cluster: "shop", Zone: "a", Roles: []string{"web"}, GRPC: true, ManagementPort: 7002, DrainIdle: time.Second, Timing: timing,
		HTTP: &holdfast.HTTP{Addr: ":8080", CertFile: "cert"}, Bootstrap: bootstrap.Settings{StableMargin: time.Minute},
		SplitBrain: holdfast.SplitBrain{Strategy: sbr.KeepOldest{}}, Management: holdfast.Management{Tokens: []string{"own"}},
	}}
	summary := func(c holdfast.Config) []any {
		return []any{
			c.Cluster, c.Zone, c.Roles, c.GRPC, c.ManagementPort, c.DrainIdle, c.Timing, c.HTTP.Addr, c.HTTP.CertFile,
			c.Bootstrap.StableMargin, c.SplitBrain.Strategy.Name(), c.Management.Tokens,
		}
	}
	got, err := configured(t, p, "")
	if want := summary(p.Config); err != nil || !reflect.DeepEqual(summary(got), want) {
		t.Errorf("without flags: got %v, %v, want %v", summary(got), err, want)
	}

	t.Setenv("HOLDFAST_SPLIT_BRAIN", "keep-majority")
	got, err = configured(t, p, "--cluster=other --zone=b --roles=core --grpc=false --management-addr=:9002 --drain-idle=2s --profile=default --api-addr=:9001 --stable-margin=1s --management-token=flag")
	want := []any{"other", "b", []string{"core"}, false, 9002, 2 * time.Second, cluster.DefaultTiming(), ":9001", "cert", time.Second, "keep-majority", []string{"flag"}}
	if err != nil || !reflect.DeepEqual(summary(got), want) {
		t.Errorf("with flags: got %v, %v, want %v", summary(got), err, want)
	}
	if p.Config.HTTP.Addr != ":8080" {
		t.Errorf("the program's HTTP.Addr was changed to %q", p.Config.HTTP.Addr)
	}
}

func TestVariablesAreNormalized(t *testing.T) {
	defaults, err := parseServe()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		variable string
		want     func(c served) bool
	}{
		{"HOLDFAST_REQUEST_TIMEOUT=", func(c served) bool { return c.RequestTimeout == defaults.RequestTimeout }},
		{"HOLDFAST_PROFILE=", func(c served) bool { return c.Profile == "default" }},
		{"HOLDFAST_REQUIRE_HALF=", func(c served) bool { return !c.RequireHalf }},
		{"HOLDFAST_REQUIRE_HALF=on", func(c served) bool { return c.RequireHalf }},
		{"HOLDFAST_REQUIRE_HALF=No", func(c served) bool { return !c.RequireHalf }},
		{"HOLDFAST_MAX_VOTERS=9", func(c served) bool { return c.MaxVoters == 9 }},
		{"HOLDFAST_TENANTS=", func(c served) bool { return reflect.DeepEqual(c.Tenants, defaults.Tenants) }},
		{"HOLDFAST_TENANTS=tenant-a, tenant-b,", func(c served) bool { return reflect.DeepEqual(c.Tenants, List{"tenant-a", "tenant-b"}) }},
		{"HOLDFAST_CONTACT_POINTS=a:1 , b:2", func(c served) bool { return reflect.DeepEqual(c.ContactPoints, List{"a:1", "b:2"}) }},
		{"HOLDFAST_TENANTS=tenant-a\r\ntenant-b\r\n", func(c served) bool { return reflect.DeepEqual(c.Tenants, List{"tenant-a", "tenant-b"}) }},
		{`HOLDFAST_TENANTS="tenant-a,tenant-b"`, func(c served) bool { return reflect.DeepEqual(c.Tenants, List{"tenant-a", "tenant-b"}) }},
		{"HOLDFAST_REQUEST_TIMEOUT='7s'", func(c served) bool { return c.RequestTimeout == 7*time.Second }},
		{`HOLDFAST_CLUSTER="bank"`, func(c served) bool { return c.Cluster == `"bank"` }},
		{"HOLDFAST_TEAM=payments", func(served) bool { return true }},
		{"HOLDFAST_ROLES= core", func(c served) bool { return reflect.DeepEqual(c.Roles, List{"core"}) }},
		{"HOLDFAST_MANAGEMENT_TOKEN=\ufeffabcdefghijklmnop1234\r", func(c served) bool { return c.ManagementToken == "abcdefghijklmnop1234" }},
		{"HOLDFAST_BANK_PORT_9001_TCP=tcp://10.0.0.1:9001", func(served) bool { return true }},
	} {
		t.Run(tt.variable, func(t *testing.T) {
			t.Setenv("HOLDFAST_BANK_SERVICE_HOST", "10.0.0.1") // as Kubernetes does for a service holdfast-bank
			name, value, _ := strings.Cut(tt.variable, "=")
			t.Setenv(name, value)
			if c, err := parseServe(); err != nil || !tt.want(c) {
				t.Errorf("got %+v, %v", c, err)
			}
		})
	}
}

func TestUnknownVariables(t *testing.T) {
	for _, tt := range []struct {
		variables, args string // without HOLDFAST_
		mistyped        string // the setting that was meant
	}{
		{"TEAM=payments", "", ""},
		{"DATE=today", "", ""},
		{"NODE=1", "", ""},
		{"IMAGE=bank:1", "", ""},
		{"REQEST_TIMEOUT=1s", "", "REQUEST_TIMEOUT"},
		{"STROE=postgres://h/d", "", "STORE"},
		{"STOR=postgres://h/d", "", "STORE"},
		{"REMITTANCE_DEADLIN=1s", "", "REMITTANCE_DEADLINE"},
		{"Request_Timeout=1s", "", "REQUEST_TIMEOUT"},
		{"zone=a", "", "ZONE"},
		// A similar name is not a mistake if the setting is also given.
		{"TENANT=a", "--tenants=a", ""},
		{"TENANT=a TENANTS=a", "", ""},
	} {
		environ := strings.Fields(tt.variables)
		for i, v := range environ {
			environ[i] = "HOLDFAST_" + v
		}
		others, err := testProgram().unknownVariables(environ, strings.Fields(tt.args))
		if (tt.mistyped == "" && (err != nil || len(others) != 1)) || (tt.mistyped != "" && (err == nil || !strings.HasSuffix(err.Error(), "did you mean HOLDFAST_"+tt.mistyped+"?") || len(others) > 0)) {
			t.Errorf("%s %s: got %v, %v, want %q", tt.variables, tt.args, err, others, tt.mistyped)
		}
	}
}

func TestAllInvalidValuesAreReported(t *testing.T) {
	t.Setenv("HOLDFAST_REQEST_TIMEOUT", "1s")
	t.Setenv("HOLDFAST_PATIENCE", "soon")
	t.Setenv("HOLDFAST_REQUIRE_HALF", "perhaps")
	_, err := parseServe("--drain-idle=5", "--remittance-attempts", "many", "--log-level=loud", "--zoen=a")
	for _, want := range []string{
		"there is no setting HOLDFAST_REQEST_TIMEOUT: did you mean HOLDFAST_REQUEST_TIMEOUT?", `HOLDFAST_PATIENCE is "soon": it must be a time`,
		`HOLDFAST_REQUIRE_HALF is "perhaps": it must be true or false`, `--drain-idle is "5"`, `--remittance-attempts is "many": it must be a whole number`,
		"it must be debug, info, warn or error", "unknown argument --zoen: did you mean --zone?",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s in it", err, want)
		}
	}
}

func TestAllContradictionsAreReported(t *testing.T) {
	p := testProgram()
	p.Check = func(*holdfast.Config) error { return io.ErrNoProgress }
	_, err := configured(t, p, "--api-addr=x --split-brain=static-quorum --split-brain-param=quorum-size=4;role=core --patience=-1s")
	for _, want := range []string{"--api-addr", "role=core", "--patience", io.ErrNoProgress.Error()} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s in it", err, want)
		}
	}
}

func TestDevForwardsFlags(t *testing.T) {
	type own struct {
		Offset int      `arg:"-o,--offset"`
		Topics []string `arg:"--topics"`
		Debug  bool
	}
	p := Program{Config: holdfast.Config{Cluster: "test"}, Flags: &own{}, DevFlags: &struct{ Traffic string }{}}
	dev, in, err := parsed[devFlags](p, "dev", strings.Fields(
		"--topics a b --nodes 3 -o -5 --traffic high --profile fast --debug --split-brain=static-quorum --split-brain-param quorum-size=2 --verbose --require-half")...)
	if err != nil {
		t.Fatal(err)
	}
	if err := dev.check(in); err != nil {
		t.Fatal(err)
	}

	got := &own{}
	args := dev.serveArgs(0, dev.nodeAddresses(), Dev{Args: in.line.argsFor(&dev.failoverFlags, p.Flags)})
	p.Flags = got
	node, _, err := parsed[nodeFlags](p, "serve", args[1:]...)
	if want := (own{-5, []string{"a", "b"}, true}); err != nil || !reflect.DeepEqual(*got, want) || !reflect.DeepEqual(node.failoverFlags, dev.failoverFlags) {
		t.Errorf("%q: got %+v, %+v, %v, want %+v, %+v", args, got, node.failoverFlags, err, want, dev.failoverFlags)
	}
}

func TestQuotedVariables(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not allow quotes in the name of a directory")
	}
	t.Chdir(t.TempDir())
	if err := os.Mkdir(`"old"`, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"ZONE": "\"a\"\r", "MANAGEMENT_TOKEN": `'0123456789abcdef'`, "API_ADDR": `"127.0.0.1:80"`, "JOURNAL": `"memory"`, "NAME": `""`,
		"CLUSTER": `"stored"`, "DATA": `"old"`, // a store may already have these names
	} {
		t.Setenv(prefix+name, value)
	}

	f, err := parseServe()
	if err != nil {
		t.Fatal(err)
	}
	got := []string{f.Zone, f.ManagementToken, f.APIAddr, f.Journal, f.Name, f.Cluster, filepath.Base(string(f.Data))}
	if want := []string{"a", "0123456789abcdef", "127.0.0.1:80", "memory", "", `"stored"`, `"old"`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	stop, err := coordinatedshutdown.LookUpStopTimeout(t.Context(), func(name string) string {
		return map[string]string{coordinatedshutdown.StopTimeoutEnv: "\"120\"\r"}[name]
	})
	if err != nil || stop.Known != 2*time.Minute {
		t.Errorf("got the stop timeout %v, %v; want 2m", stop.Known, err)
	}
}

func TestParameterWithoutStrategy(t *testing.T) {
	for _, tt := range []struct {
		own   sbr.Strategy
		flags string
		fails bool
	}{
		{sbr.KeepOldest{}, "", true},
		{sbr.KeepOldest{}, "--split-brain=keep-majority", false},
		{sbr.KeepMajority{}, "", false},
		{nil, "", false},
	} {
		p := Program{Config: holdfast.Config{Cluster: "shop", SplitBrain: holdfast.SplitBrain{Strategy: tt.own}}}
		cfg, err := configured(t, p, "--roles=core --split-brain-param=role=core "+tt.flags)
		if (err != nil) != tt.fails || (err == nil && cfg.SplitBrain.Strategy != sbr.KeepMajority{Role: "core"}) {
			t.Errorf("%+v: got %#v, %v", tt, cfg.SplitBrain.Strategy, err)
		}
	}
}
