package onecs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// FaultDuration is the time after which a task reverts a pause or a partition.
const FaultDuration = 15 * time.Second

// exitKilled is the exit code that ECS reports after SIGKILL.
const exitKilled = 137

// CheckFaults returns an error unless the tasks accept faults through ECS Exec. It waits for their Exec agents, and
// changes nothing. A task that has passed is not checked again.
func (t *Target) CheckFaults(ctx context.Context, tasks ...string) error {
	t.mu.Lock()
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(id string) bool { return slices.Contains(t.checked, id) })
	t.mu.Unlock()

	sessions, err := t.startSessions(ctx, assignFault("check", tasks))
	if err != nil {
		return err
	}
	defer closeSessions(sessions)
	if err := awaitConfirmations(sessions); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.checked = append(t.checked, tasks...)
	return nil
}

// Kill implements [chaos.Killer]. It waits until the tasks have stopped, and returns an error unless ECS reports the
// exit code of SIGKILL.
func (t *Target) Kill(ctx context.Context, tasks ...string) error {
	sessions, err := t.startTogether(ctx, assignFault("kill", tasks))
	if err != nil {
		return err
	}
	defer closeSessions(sessions)

	// The container may stop before a slow session delivers the confirmation, so only a rejection is conclusive.
	unconfirmed := awaitConfirmations(sessions)
	if unconfirmed != nil && slices.ContainsFunc(sessions, (*session).hasFailed) {
		return unconfirmed
	}

	stopped, err := t.awaitExit(ctx, tasks)
	if err != nil {
		return errors.Join(err, unconfirmed)
	}
	for _, id := range tasks {
		if !slices.ContainsFunc(stopped, func(task types.Task) bool { return aws.ToString(task.TaskArn) == id && t.wasKilled(&task) }) {
			return fmt.Errorf("onecs: task %s has stopped, but ECS does not report that the fault killed it with exit code %d", id, exitKilled)
		}
	}
	return nil
}

// wasKilled reports whether a task's node has received a SIGKILL that came from neither ECS nor the memory limit.
func (t *Target) wasKilled(task *types.Task) bool {
	if task.StopCode != "" && task.StopCode != types.TaskStopCodeEssentialContainerExited {
		return false
	}

	return slices.ContainsFunc(task.Containers, func(c types.Container) bool {
		isNode := len(task.Containers) == 1 || aws.ToString(c.Name) == t.findContainer()
		return isNode && aws.ToInt32(c.ExitCode) == exitKilled && !strings.Contains(aws.ToString(c.Reason), "OutOfMemory")
	})
}

// Pause implements [chaos.Pauser]. The tasks resume automatically after [FaultDuration].
func (t *Target) Pause(ctx context.Context, tasks ...string) error {
	return t.holdFaults(ctx, assignFault("pause", tasks))
}

// Resume implements [chaos.Pauser]. It waits until all active faults have expired.
func (t *Target) Resume(ctx context.Context, _ ...string) error { return t.awaitExpiry(ctx) }

// Cut implements [chaos.Cutter]. The tasks restore their links automatically after [FaultDuration], and reject another
// partition until then.
func (t *Target) Cut(ctx context.Context, ways ...chaos.Way) error {
	tasks, err := t.Tasks(ctx)
	if err != nil {
		return err
	}

	faults := map[string]string{}
	for _, way := range ways {
		i := slices.IndexFunc(tasks, func(task chaos.Task) bool { return task.ID == way.To })
		if i < 0 || !tasks[i].Addr.IsValid() {
			return fmt.Errorf("onecs: ECS reports no IPv4 address for task %s", way.To)
		}

		if faults[way.From] == "" {
			faults[way.From] = "cut"
		}
		faults[way.From] += " " + tasks[i].Addr.String()
	}
	return t.holdFaults(ctx, faults)
}

// Uncut implements [chaos.Cutter]. It waits until all active faults have expired.
func (t *Target) Uncut(ctx context.Context) error { return t.awaitExpiry(ctx) }

func assignFault(fault string, tasks []string) map[string]string {
	faults := map[string]string{}
	for _, id := range tasks {
		faults[id] = fault
	}
	return faults
}

// startTogether starts faults once the Exec agents of all their tasks are ready, so that they happen simultaneously.
func (t *Target) startTogether(ctx context.Context, faults map[string]string) ([]*session, error) {
	if len(faults) > 1 {
		if err := t.CheckFaults(ctx, slices.Collect(maps.Keys(faults))...); err != nil {
			return nil, err
		}
	}
	return t.startSessions(ctx, faults)
}

// holdFaults starts temporary faults, and returns when all of them are active.
func (t *Target) holdFaults(ctx context.Context, faults map[string]string) error {
	for id := range faults {
		faults[id] += " --for " + FaultDuration.String()
	}
	sessions, err := t.startTogether(ctx, faults)
	if err != nil {
		return err
	}

	err = awaitConfirmations(sessions)
	t.mu.Lock()
	t.held, t.expiry = append(t.held, sessions...), time.Now().Add(FaultDuration)
	t.mu.Unlock()

	if err == nil && len(sessions) > 1 && slices.ContainsFunc(sessions, func(s *session) bool { return s.hasPrinted(lineReverted) }) {
		return errors.New("onecs: the fault expired in one task before it had started in all others")
	}
	return err
}

// awaitExpiry waits until the tasks have reverted their faults. It does not require their confirmation, because a node
// that the cluster has removed exits, which also closes its session.
func (t *Target) awaitExpiry(ctx context.Context) error {
	t.mu.Lock()
	sessions, expiry := t.held, t.expiry
	t.held = nil
	t.mu.Unlock()
	defer closeSessions(sessions)

	if len(sessions) > 0 && !wait.Sleep(ctx, time.Until(expiry)) {
		return context.Cause(ctx)
	}
	return nil
}

// findContainer returns the name of the container that receives requests, or "" if the service has no load balancer.
func (t *Target) findContainer() string {
	if len(t.service.LoadBalancers) == 0 {
		return ""
	}
	return aws.ToString(t.service.LoadBalancers[0].ContainerName)
}
