package coordinatedshutdown

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/actor"
)

type anyCase struct {
	ID     string          `json:"id"`
	Action string          `json:"action"`
	Expect json.RawMessage `json:"expect"`
}

// decided fails unless testdata/README.md lists the case, which Holdfast handles
// differently on purpose.
func decided(t *testing.T, id string) {
	t.Helper()
	adr, err := os.ReadFile("testdata/README.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(adr), "`"+id+"`") {
		t.Errorf("testdata/README.md does not say why row %s is different here", id)
	}
}

func TestSettingsCases(t *testing.T) {
	for _, row := range someRows(t, "config_cases", readCases(t).Config) {
		t.Run(row.ID, func(t *testing.T) {
			def, err := time.ParseDuration(row.Input.DefaultTimeout)
			if err != nil {
				t.Fatal(err)
			}
			cfg := Config{Deadline: time.Hour, PhaseTimeout: def}
			for name, p := range row.Input.Phases {
				phase := Phase{Name: name, DependsOn: p.DependsOn, Abort: p.Recover == "off", Disabled: p.Enabled == "off"}
				if p.Timeout != "" {
					if phase.Timeout, err = time.ParseDuration(p.Timeout); err != nil {
						t.Fatal(err)
					}
				}
				cfg.Phases = append(cfg.Phases, phase)
			}

			s := mustNew(t, cfg)
			for name, want := range row.Expect {
				at := s.indexOf(name)
				if at < 0 {
					t.Fatalf("got no phase %s", name)
				}
				got := s.plan[at]
				if !slices.Equal(got.DependsOn, want.DependsOn) || got.Timeout != time.Duration(*want.TimeoutMS)*time.Millisecond ||
					got.Abort == *want.Recover || got.Disabled == *want.Enabled {
					t.Errorf("got %+v, want %+v", got, want)
				}
			}
		})
	}
}

func TestExitCodeCases(t *testing.T) {
	reasons := map[string]Reason{
		"Unknown": Requested, "ActorSystemTerminate": Requested, "JvmExit": Terminated, "ClusterLeaving": ClusterLeaving,
		"ClusterDowning": ClusterDowning, "ClusterJoinUnsuccessful": JoinFailed, "IncompatibleConfigurationDetected": Incompatible,
	}
	for _, row := range someRows(t, "exit_code_cases", readCases(t).Exit) {
		t.Run(row.ID, func(t *testing.T) {
			names := row.Reasons
			if row.Reason != nil {
				names = append(names, *row.Reason)
			}
			if len(names) == 0 {
				if got := mustNew(t, Config{}).ExitCode(); got != row.Code {
					t.Errorf("without a run: got exit code %d, want %d", got, row.Code)
				}
			}

			for _, name := range names {
				reason, ok := reasons[name]
				if !ok {
					t.Fatalf("reason %s has no counterpart here", name)
				}
				got := reason.ExitCode()
				switch {
				case row.Code == -1, reason == Incompatible:
					// Each failure has its own exit code.
					decided(t, row.ID)
					if got == 0 {
						t.Errorf("%s: got exit code 0, want another", name)
					}
				case got != row.Code:
					t.Errorf("%s: got exit code %d, want %d", name, got, row.Code)
				}
			}
		})
	}
}

// stopping is an actor that stops when it receives stopNow, and records its messages.
type stopping struct{ got chan string }

const stopNow = "terminate"

func (a stopping) Receive(c *actor.Context[string], m string) error {
	if m == stopNow {
		c.Stop()
		return nil
	}
	a.got <- m
	return nil
}

func TestActorTerminationCases(t *testing.T) {
	for _, row := range someRows(t, "actor_termination_cases", readCases(t).Termination) {
		t.Run(row.ID, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				system, err := actor.NewSystem(actor.Config{})
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = system.Shutdown(context.WithoutCancel(t.Context())) }()

				got := make(chan string, 10)
				ref, err := actor.Spawn(system, actor.Props[string]{New: func() actor.Behavior[string] { return stopping{got} }})
				if err != nil {
					t.Fatal(err)
				}
				if row.AlreadyStopped {
					ref.Stop()
					<-ref.Done()
				}

				s := mustNew(t, Config{Phases: []Phase{{Name: BeforeActorSystemTerminate, Timeout: 3 * time.Second}}})
				var want []string
				for _, task := range row.Tasks {
					var stop func()
					if task.StopMsg != nil {
						m := *task.StopMsg
						want = append(want, m)
						stop = func() { _ = ref.Tell(m) } // this actor decides itself when it ends
					}
					if _, err := s.AddTermination(task.Phase, "actor", 0, stop, ref.Done()); err != nil {
						t.Fatal(err)
					}
				}

				done := make(chan error, 1)
				go func() { done <- s.Run(t.Context(), Requested) }()
				if !row.AlreadyStopped {
					time.Sleep(100 * time.Millisecond)
					select {
					case err := <-done:
						t.Fatalf("got the end of the run (%v) before that of the actor", err)
					default:
					}
					if err := ref.Tell(stopNow); err != nil {
						t.Fatal(err)
					}
				}

				if err := <-done; err != nil {
					t.Error(err)
				}
				close(got)
				var have []string
				for m := range got {
					have = append(have, m)
				}

				slices.Sort(have)
				if !slices.Equal(have, want) {
					t.Errorf("got messages %q, want %q", have, want)
				}
				for _, task := range phaseOf(t, s.Report(), BeforeActorSystemTerminate).Tasks {
					if task.Err != nil {
						t.Errorf("got %v of the task, want nil", task.Err)
					}
				}
			})
		})
	}
}

func TestOverdueTerminationDoesNotStopRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustNew(t, Config{})
		stopped := 0
		if _, err := s.AddTermination(ServiceStop, "stubborn", time.Second, func() { stopped++ }, make(chan struct{})); err != nil {
			t.Fatal(err)
		}
		if _, err := s.AddTermination(ServiceStop, "nobody", 0, nil, nil); !errors.Is(err, ErrTaskInvalid) {
			t.Errorf("got %v, want %v", err, ErrTaskInvalid)
		}
		if err := s.Run(t.Context(), Requested); err != nil {
			t.Fatal(err)
		}
		task := phaseOf(t, s.Report(), ServiceStop).Tasks[0]
		if stopped != 1 || task.Spent != time.Second || !errors.Is(task.Err, ErrTimeout) || task.Hung {
			t.Errorf("got %d stops and %+v, want one, and a timeout after 1s", stopped, task)
		}
	})
}

func TestActorSystemCases(t *testing.T) {
	for _, row := range someRows(t, "system_cases", readCases(t).System) {
		t.Run(row.ID, func(t *testing.T) {
			switch row.ID {
			case "sys-terminate-not-triggering", "sys-after-termination":
				system, err := actor.NewSystem(actor.Config{})
				if err != nil {
					t.Fatal(err)
				}
				s := mustNew(t, Config{})
				if _, err := s.AddTask(ActorSystemTerminate, "stop the actors", 0, system.Shutdown); err != nil {
					t.Fatal(err)
				}
				if err := system.Shutdown(t.Context()); err != nil {
					t.Fatal(err)
				}
				if _, ok := s.Reason(); ok {
					t.Error("got a run because the actors stopped, want none")
				}
				if row.ID == "sys-after-termination" {
					if err := s.Run(t.Context(), Requested); err != nil || s.Report().Phases[s.indexOf(ActorSystemTerminate)].Outcome != Done {
						t.Errorf("got %v and %s, want a run as ever", err, s.Report())
					}
				}
			case "sys-config-conflict":
				// Holdfast has no two settings that could contradict each other.
				decided(t, row.ID)
			default:
				t.Fatalf("row %s is new: say what it means here", row.ID)
			}
		})
	}
}

func TestHookCases(t *testing.T) {
	for _, row := range someRows(t, "process_exit_hook_cases", readCases(t).Hooks) {
		t.Run(row.ID, func(t *testing.T) {
			// The cases count hooks of the Java virtual machine, which do not exist
			// here. The user's hook is a task, and cancelling it leaves nothing behind.
			decided(t, row.ID)
			s := mustNew(t, Config{})
			cancel := mustAdd(t, s, BeforeServiceUnbind, "user hook", 0, func(context.Context) error {
				t.Error("got a task that was cancelled")
				return nil
			})
			cancel()
			if err := s.Run(t.Context(), Requested); err != nil || s.taskCount != 0 {
				t.Errorf("got %v and %d tasks, want none", err, s.taskCount)
			}
		})
	}
}

func TestDerivedCases(t *testing.T) {
	for _, row := range someRows(t, "derived_cases", readCases(t).Derived) {
		t.Run(row.ID, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				switch row.ID {
				case "d-unknown-phase":
					if _, err := mustNew(t, Config{}).AddTask("ghost", "a", 0, takes(0)); !errors.Is(err, ErrUnknownPhase) {
						t.Errorf("got %v, want %v", err, ErrUnknownPhase)
					}
				case "d-unknown-from":
					decided(t, row.ID) // no phase runs, and the caller gets an error
					s := mustNew(t, Config{})
					mustAdd(t, s, ServiceStop, "never", 0, func(context.Context) error { t.Error("got a phase"); return nil })
					if err := s.RunFrom(t.Context(), Requested, "ghost"); !errors.Is(err, ErrUnknownPhase) {
						t.Errorf("got %v, want %v", err, ErrUnknownPhase)
					}
				case "d-undefined-dependency":
					if _, err := New(Config{Phases: []Phase{{Name: "a", DependsOn: []string{"ghost"}}}}); err == nil {
						t.Error("got no error at start-up, want one")
					}
				case "d-timeout-not-cancelled":
					s := mustNew(t, Config{})
					release, ended := make(chan struct{}), make(chan struct{})
					mustAdd(t, s, ServiceStop, "slow", 0, func(context.Context) error { <-release; close(ended); return nil })
					if err := s.Run(t.Context(), Requested); err != nil {
						t.Fatal(err)
					}
					close(release) // it keeps running in the background until now
					<-ended
				case "d-hook-wait":
					s := mustNew(t, Config{})
					mustAdd(t, s, ServiceStop, "slow", 0, takes(2*time.Second))
					began := time.Now()
					sig := make(chan os.Signal, 1)
					sig <- os.Interrupt
					if err := s.handleSignals(t.Context(), sig, nil); err != nil || time.Since(began) != 2*time.Second {
						t.Errorf("got %v after %s, want the end of the run after 2s", err, time.Since(began))
					}
				default:
					t.Fatalf("row %s is new: say what it means here", row.ID)
				}
			})
		})
	}
}
