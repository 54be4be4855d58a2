//go:build linux

package lab

import (
	"os"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
)

// In an outage of the store no node is ready. A service that replaced them would
// make of it an outage of its own.
func TestDeploymentReplacesOnlyExitedTasks(t *testing.T) {
	for _, file := range []string{"service.yaml", "chat.yaml"} {
		t.Run(file, func(t *testing.T) {
			raw, err := os.ReadFile("../../deploy/ecs/" + file)
			if err != nil {
				t.Fatal(err)
			}
			stack, err := template.Load(raw, template.Input{Parameters: map[string]string{"Image": "a:1", "Vpc": "vpc-1", "Subnets": "subnet-1", "DesiredCount": "3"}})
			if err != nil {
				t.Fatal(err)
			}

			scheduler, err := service.New(Config{Stack: stack}.schedulerConfig())
			if err != nil {
				t.Fatal(err)
			}
			now := time.Unix(1_000_000, 0)
			scheduler.Deploy(1, now, "first")
			var tasks []service.Task
			for i, id := range []string{"a", "b", "c"} {
				tasks = append(tasks, service.Task{
					ID: id, Revision: 1, Zone: i + 1, Order: i + 1, Status: service.Running, Since: now, Container: service.Healthy, Target: service.Healthy,
				})
			}

			if got := scheduler.Step(now, tasks); len(got) > 0 || scheduler.Primary().State != service.Completed {
				t.Fatalf("got %v and %+v, want it at rest", got, scheduler.Primary())
			}
			for i := range tasks {
				tasks[i].Target, tasks[i].Container = service.Unhealthy, service.Unhealthy
			}

			now = now.AddDate(1, 0, 0)
			if got := scheduler.Step(now, tasks); len(got) > 0 {
				t.Errorf("nobody is ready for a year: got %v, want all left alone", got)
			}
			tasks[1].Leaving, tasks[1].Failed, tasks[1].Status = true, true, service.Stopped
			if got := scheduler.Step(now, tasks); len(got) != 1 || got[0].Stop != "" {
				t.Errorf("one has ended: got %v, want another one started", got)
			}
		})
	}
}
