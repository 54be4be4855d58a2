package onecs

import (
	"context"
	"errors"
	"io"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// executorFunc returns the output of a session. Like the aws command, it fails only if the API does.
type executorFunc func(task, command string) string

func (f executorFunc) Execute(_ context.Context, task, _, command string, output io.Writer) error {
	text := f(task, command)
	_, err := io.WriteString(output, text)
	if strings.Contains(text, lineRejected) {
		return errors.New("exit status 254")
	}
	return err
}

func TestKillNeedsExitCode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tt := range map[string]struct {
			output string
			exit   *types.Container
			want   string
		}{
			"lost confirmation": {"", &types.Container{ExitCode: aws.Int32(137)}, ""},
			"no effect":         {lineConfirmed, nil, "had no effect"},
			"graceful exit":     {lineConfirmed, &types.Container{ExitCode: aws.Int32(0)}, "exit code 137"},
			"out of memory":     {"", &types.Container{ExitCode: aws.Int32(137), Reason: aws.String("OutOfMemoryError")}, "exit code 137"},
			"not allowed":       {"holdfast: use Faults=true", nil, "Faults=true"},
			"no permission":     {"(AccessDeniedException) " + lineRejected, nil, "AccessDenied"},
		} {
			f, calls := newFargate(time.Minute), 0
			s := f.newTarget(t, executorFunc(func(task, _ string) string {
				calls++
				if tt.exit != nil {
					f.replaceTask(task, *tt.exit)
				}
				return tt.output
			}))

			checkError(t, name, s.Kill(t.Context(), "t1"), tt.want)
			if calls != 1 {
				t.Errorf("%s: the command ran %d times, want once", name, calls)
			}
		}
	})
}

// No task starts a partition before the agents of all tasks are ready.
func TestCutWaitsForAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		got, ready := map[string]string{}, time.Now().Add(time.Minute)
		s := newFargate(0).newTarget(t, executorFunc(func(task, command string) string {
			mu.Lock()
			defer mu.Unlock()
			if !time.Now().Before(ready) {
				got[task] = strings.TrimPrefix(command, "/holdfast fault ")
			} else if task == "t3" {
				return "(TargetNotConnectedException) " + lineRejected
			}
			return lineConfirmed
		}))

		checkError(t, "Cut", s.Cut(t.Context(), chaos.BothWays([]string{"t1"}, []string{"t2", "t3"})...), "")
		want := map[string]string{"t1": "cut 10.0.0.2 10.0.0.3 --for 15s", "t2": "cut 10.0.0.1 --for 15s", "t3": "cut 10.0.0.1 --for 15s"}
		if !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if err := s.Uncut(t.Context()); err != nil || time.Since(ready) < FaultDuration {
			t.Errorf("Uncut: got %v after %v, want it to wait for the expiry", err, time.Since(ready))
		}
	})
}

func TestUnconfirmedPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, exec := range map[string]executorFunc{
			"start session: EOF": func(string, string) string { return "Cannot perform start session: EOF" },
			"TargetNotConnected": func(string, string) string { return "(TargetNotConnectedException) " + lineRejected },
			"expired in one task": func(task, _ string) string {
				if task == "t2" {
					wait.Sleep(t.Context(), 2*FaultDuration)
				}
				return lineConfirmed + lineReverted
			},
		} {
			s := newFargate(0).newTarget(t, exec)
			checkError(t, "Pause", errors.Join(s.Pause(t.Context(), "t1", "t2"), s.Resume(t.Context())), want)
		}
	})
}

func TestDryRunExecutesNothing(t *testing.T) {
	s := target(t, newPaper(allow()), func(c *Config) {
		c.Do = false
		c.Exec = executorFunc(func(_, command string) string {
			t.Errorf("%s was executed", command)
			return lineFailed
		})
	})

	for _, err := range []error{s.Kill(t.Context(), "t1"), s.Pause(t.Context(), "t1"), s.Cut(t.Context(), chaos.Way{From: "t1", To: "t2"})} {
		checkError(t, "dry run", err, ErrDryRun.Error())
	}
}
