package onecs

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// checkError checks that err contains want, or is nil if want is empty.
func checkError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestChangesLastUntilTasksStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, change := range map[string]func(*Target) error{
			"stop":   func(s *Target) error { return s.Stop(t.Context(), "t1") },
			"scale":  func(s *Target) error { return s.Scale(t.Context(), 1) },
			"deploy": func(s *Target) error { return s.Deploy(t.Context(), chaos.AllAtOnce) },
		} {
			f, started := newFargate(5*time.Minute), time.Now()
			f.stale = 10 * time.Second
			if err := change(f.newTarget(t, nil)); err != nil || time.Since(started) < f.drain {
				t.Errorf("%s: got %v after %v, want success after %v", name, err, time.Since(started), f.drain)
			}

			checkError(t, name, change(newFargate(24*time.Hour).newTarget(t, nil)), "timed out")
		}
	})
}

// The old tasks stop in each case, as they do before an alarm causes a rollback.
func TestUnsuccessfulDeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, change := range map[string]func(*types.Deployment){
			"has failed: FAILED": func(d *types.Deployment) { d.RolloutState = "FAILED" },
			"was replaced":       func(d *types.Deployment) { d.Status = aws.String("ACTIVE") },
			"no longer lists":    func(d *types.Deployment) { d.Id = aws.String("rollback") },
			"still in progress":  func(d *types.Deployment) { d.RolloutState = "IN_PROGRESS" },
		} {
			f := newFargate(0)
			f.rewrite = func(all []types.Deployment) []types.Deployment {
				change(&all[0])
				return all
			}

			checkError(t, "Deploy", f.newTarget(t, nil).Deploy(t.Context(), chaos.AllAtOnce), want)
			if got := *f.updates[len(f.updates)-1].DeploymentConfiguration.MaximumPercent; got != 150 {
				t.Errorf("%s: got a maximum of %d%%, want the original 150%%", want, got)
			}
		}
	})
}

func TestHealAfterFailedRevert(t *testing.T) {
	f := newFargate(0)
	s := f.newTarget(t, nil)
	checkError(t, "scaling out", s.Scale(t.Context(), 9), "")

	f.denied = errors.New("expired credentials")
	checkError(t, "scaling in", s.Scale(t.Context(), 3), "expired")
	checkError(t, "Deploy", s.Deploy(t.Context(), chaos.OneByOne), "expired")
	err := s.Heal(t.Context())
	checkError(t, "Heal", err, "aws ecs update-service --region x --cluster c --service bank --desired-count 3")
	checkError(t, "Heal", err, `--deployment-configuration '{"maximumPercent":150,"minimumHealthyPercent":50}'`)

	f.denied = nil
	if err := s.Heal(t.Context()); err != nil || len(f.listRunning()) != 3 {
		t.Errorf("got %v and %d tasks, want 3", err, len(f.listRunning()))
	}
}

// However many deployments a run completes, the service returns to its original task definition exactly once.
func TestUpdateIsRolledBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for deployments, want := range []string{"", "new old ", "new old ", "new old "} {
			f := newFargate(time.Second)
			target := f.newTarget(t, nil)
			target.cfg.Update, target.service.TaskDefinition = "new", aws.String("old")
			for range deployments {
				checkError(t, "Deploy", target.Deploy(t.Context(), chaos.AllAtOnce), "")
			}

			if got := target.RestoreCommands()[0]; strings.Contains(got, "--task-definition old") != (deployments == 1) {
				t.Errorf("got the command %q after %d deployments", got, deployments)
			}
			checkError(t, "Heal", target.Heal(t.Context()), "")

			var got strings.Builder
			for _, update := range f.updates {
				if update.TaskDefinition != nil {
					got.WriteString(*update.TaskDefinition + " ")
				}
			}

			if got.String() != want {
				t.Errorf("got the definitions %q for %d deployments, want %q", got.String(), deployments, want)
			}
		}
	})
}
