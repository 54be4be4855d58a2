package coordinatedshutdown

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// TestRunNeverExceedsDeadline runs random phases among the standard ones, with random
// tasks: they finish in time or not, obey their ctx or not, fail or panic.
func TestRunNeverExceedsDeadline(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(1000) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { mixture(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func mixture(t *testing.T, random *rand.Rand) {
	cfg := Config{Deadline: time.Duration(20+random.IntN(100)) * time.Second}
	for _, p := range Standard() {
		p.Timeout = cfg.Deadline / 20
		p.Abort, p.Disabled, p.DependsOn = random.IntN(20) == 0, random.IntN(10) == 0, nil
		cfg.Phases = append(cfg.Phases, p)
	}

	standard := Standard()
	for i := range random.IntN(8) { // between any two of the others
		after := random.IntN(len(standard) - 1)
		before := after + 1 + random.IntN(len(standard)-after-1)
		own := Phase{Name: fmt.Sprintf("own-%d", i), Timeout: time.Duration(1 + random.Int64N(int64(cfg.Deadline/20))), DependsOn: []string{standard[after].Name}}
		if i > 0 && random.IntN(3) == 0 {
			own.DependsOn = append(own.DependsOn, fmt.Sprintf("own-%d", random.IntN(i)))
		} else {
			cfg.Phases[before].DependsOn = append(cfg.Phases[before].DependsOn, own.Name)
		}
		cfg.Phases = append(cfg.Phases, own)
	}

	s := mustNew(t, cfg)
	release := make(chan struct{})
	defer close(release)
	phases := s.phaseNames()
	add := func() {
		phase := phases[random.IntN(len(phases))]
		d := time.Duration(random.Int64N(int64(2 * cfg.Deadline)))
		kind := random.IntN(6)
		_, _ = s.AddTask(phase, fmt.Sprintf("%d for %s", kind, d), 0, func(ctx context.Context) error {
			switch kind {
			case 0: // obeys its ctx
				return takes(d)(ctx)
			case 1: // ignores its ctx
				select {
				case <-time.After(d):
				case <-release:
				}
			case 2:
				<-release
			case 3:
				panic("x")
			case 4:
				return fmt.Errorf("boom")
			}
			return nil
		})
	}
	for range 1 + random.IntN(40) {
		add()
	}

	began := time.Now()
	err := s.Run(t.Context(), Requested)
	spent := time.Since(began)
	if spent > cfg.Deadline {
		t.Errorf("got %s, %v, want at most %s: %s", spent, err, cfg.Deadline, s.Report())
	}

	r := s.Report()
	var sum time.Duration
	for _, p := range r.Phases {
		if p.Spent > p.Timeout {
			t.Errorf("phase %s: got %s, want at most %s", p.Name, p.Spent, p.Timeout)
		}
		sum += p.Spent
	}

	if r.Spent != spent || sum != spent || !r.Ended {
		t.Errorf("got %s on record and %s of phases, want what was spent, %s", r.Spent, sum, spent)
	}
}

func TestDeadlineBeyondStopTimeoutIsRefused(t *testing.T) {
	_, err := New(Config{StopTimeout: 30 * time.Second})
	if err == nil || !strings.Contains(err.Error(), "Deadline is 1m50s, but the platform kills the process 30s after SIGTERM: raise the task's stopTimeout to 1m55s") {
		t.Errorf("got %v, want the figures and the remedy", err)
	}
	if _, err := New(Config{StopTimeout: 115 * time.Second}); err != nil {
		t.Errorf("got %v, want that 110s fit 115s", err)
	}
}

func TestLookUpStopTimeout(t *testing.T) {
	metadata := func(body string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v4/id/task" {
				http.NotFound(w, r)
				return
			}
			_, _ = w.Write([]byte(body))
		}))
		t.Cleanup(s.Close)
		return s.URL + "/v4/id"
	}
	fargate, ec2, broken := metadata(`{"LaunchType":"FARGATE"}`), metadata(`{"LaunchType":"EC2"}`), metadata(`{`)
	for _, tt := range []struct {
		name, env, uri string
		want           time.Duration
		warning, err   string
		kubernetes     string
	}{
		{name: "nowhere"},
		{name: "by the variable", env: "90", want: 90 * time.Second},
		{name: "with its unit", env: "2m", want: 2 * time.Minute},
		{name: "nonsense", env: "soon", err: "must be the task's stopTimeout in seconds"},
		{name: "negative", env: "-1", err: "must be the task's stopTimeout in seconds"},
		{name: "fargate", uri: fargate, want: 2 * time.Minute, warning: "(30s by default)"},
		{name: "more than fargate gives", env: "300", uri: fargate, want: 2 * time.Minute},
		{name: "ec2", uri: ec2, warning: "set stopTimeout and HOLDFAST_STOP_TIMEOUT"},
		{name: "ec2 with the variable", env: "300", uri: ec2, want: 5 * time.Minute},
		{name: "kubernetes", kubernetes: "10.0.0.1", warning: "killed after its terminationGracePeriodSeconds, 30s"},
		{name: "kubernetes with the variable", kubernetes: "10.0.0.1", env: "120", want: 2 * time.Minute},
		{name: "metadata that is none", uri: broken, warning: "cannot be read"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := LookUpStopTimeout(t.Context(), func(name string) string {
				return map[string]string{StopTimeoutEnv: tt.env, metadataEnv: tt.uri, kubernetesEnv: tt.kubernetes}[name]
			})
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Errorf("got %v, want %q", err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if d := got.Apply(Config{}).StopTimeout; d != tt.want {
				t.Errorf("got %s, want %s", d, tt.want)
			}
			if (got.Warning == "") != (tt.warning == "") || !strings.Contains(got.Warning, tt.warning) {
				t.Errorf("got warning %q, want %q", got.Warning, tt.warning)
			}
			if d := got.Apply(Config{StopTimeout: time.Second}).StopTimeout; d != time.Second {
				t.Errorf("got %s, want the program's own 1s", d)
			}
		})
	}
}

func TestCustomReasonsHaveNameAndExitCode(t *testing.T) {
	const licence = CustomReason + 1
	s := mustNew(t, Config{Reasons: map[Reason]ReasonFacts{licence: {"licence-expired", 42}, ClusterLeaving: {ExitCode: 3}}})
	if err := s.Run(t.Context(), licence); err != nil {
		t.Fatal(err)
	}
	if r := s.Report(); r.ReasonName != "licence-expired" || s.ExitCode() != 42 || r.ExitCode != 42 {
		t.Errorf("got %q and %d, want licence-expired and 42", r.ReasonName, s.ExitCode())
	}
	if f := s.factsOf(ClusterLeaving); f.Name != "cluster-leaving" || f.ExitCode != 3 {
		t.Errorf("got %+v, want its own name and 3", f)
	}

	_, err := New(Config{PhaseTimeout: -1, Reasons: map[Reason]ReasonFacts{licence: {}, 100: {"x", 1}, Internal: {ExitCode: 130}}})
	for _, want := range []string{"Reasons[129] has no name", "Reasons[100] is not a standard reason", "exit code 130", "PhaseTimeout is -1ns"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}
