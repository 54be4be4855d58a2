package onecs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// changeTimeout limits the wait for tasks to start or stop. A deployment gets this time for each task.
	changeTimeout = 15 * time.Minute
	// staleLimit is how long the ECS API may omit a deployment or a task that exists.
	staleLimit = 30 * time.Second
	// noticeTimeout is how long ECS may take to report that a task is stopping.
	noticeTimeout = time.Minute
)

// poll calls check until it succeeds or the timeout expires.
func poll(ctx context.Context, timeout time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %v", timeout))
	defer cancel()
	return wait.Until(ctx, pollEvery, check)
}

// awaitExit waits until tasks that were just stopped or killed have the status STOPPED, and returns their
// descriptions. It fails early if ECS does not even start to stop them.
func (t *Target) awaitExit(ctx context.Context, tasks []string) ([]types.Task, error) {
	err := poll(ctx, noticeTimeout, func(ctx context.Context) error {
		all, err := t.lookUpTasks(ctx, tasks)
		for i := range all {
			if aws.ToString(all[i].DesiredStatus) != "STOPPED" && aws.ToString(all[i].LastStatus) == "RUNNING" {
				return fmt.Errorf("onecs: the fault had no effect: task %s is still running", aws.ToString(all[i].TaskArn))
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	return t.awaitStopped(ctx, tasks, len(tasks))
}

// awaitStopped waits until count of the tasks have stopped, and returns the descriptions of the tasks that ECS still
// knows. The counts of the service cannot show this, because they may be stale, and omit draining tasks.
func (t *Target) awaitStopped(ctx context.Context, tasks []string, count int) (stopped []types.Task, err error) {
	complete := time.Now() // when ECS last described all tasks
	err = poll(ctx, changeTimeout, func(ctx context.Context) error {
		all, err := t.lookUpTasks(ctx, tasks)
		if err != nil {
			return err
		}

		forgotten := 0
		if len(all) == len(tasks) {
			complete = time.Now()
		} else if time.Since(complete) > staleLimit {
			forgotten = len(tasks) - len(all)
		}

		stopped = slices.DeleteFunc(all, func(task types.Task) bool { return aws.ToString(task.LastStatus) != "STOPPED" })
		if len(stopped)+forgotten < count {
			return fmt.Errorf("onecs: %d of %d tasks have stopped", len(stopped), count)
		}
		return nil
	})
	return stopped, err
}

// awaitDeployment waits until the deployment that an update has started is complete. It follows the deployment's ID,
// because a service looks stable both in stale responses and after a rollback.
func (t *Target) awaitDeployment(ctx context.Context, updated *types.Service) error {
	if updated == nil {
		return nil // only the tasks can confirm the deployment
	}

	id := ""
	for i := range updated.Deployments {
		if d := &updated.Deployments[i]; aws.ToString(d.Status) == "PRIMARY" {
			id = aws.ToString(d.Id)
		}
	}

	seen := time.Now()
	return poll(ctx, changeTimeout*time.Duration(max(1, updated.DesiredCount)), func(ctx context.Context) error {
		s, err := t.describe(ctx)
		if err != nil {
			return err
		}

		i := slices.IndexFunc(s.Deployments, func(d types.Deployment) bool { return aws.ToString(d.Id) == id })
		if i < 0 {
			err := fmt.Errorf("onecs: the service no longer lists deployment %s, so it was rolled back or replaced", id)
			if time.Since(seen) > staleLimit {
				return wait.Final(err)
			}
			return err
		}

		seen = time.Now()

		d := &s.Deployments[i]
		switch {
		case d.RolloutState == types.DeploymentRolloutStateFailed || aws.ToString(d.Status) != "PRIMARY":
			return wait.Final(fmt.Errorf("onecs: deployment %s was rolled back, was replaced or has failed: %s %s", id, d.RolloutState, aws.ToString(d.RolloutStateReason)))
		case d.RolloutState == types.DeploymentRolloutStateInProgress || len(s.Deployments) > 1:
			return errors.New("onecs: the deployment is still in progress")
		}
		return nil
	})
}
