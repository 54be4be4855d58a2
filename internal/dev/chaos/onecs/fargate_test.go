package onecs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
)

// fargate is an ECS service whose changes take time. As on AWS, its counts omit the tasks that are draining.
type fargate struct {
	stale time.Duration // until reads show a new deployment
	drain time.Duration // until a task that is asked to stop has stopped
	// rewrite changes the deployments that reads show after an update.
	rewrite func([]types.Deployment) []types.Deployment

	mu       sync.Mutex
	tasks    []*fargateTask
	updates  []ecs.UpdateServiceInput
	deployed time.Time
	denied   error // returned by UpdateService
}

type fargateTask struct {
	id      string
	stopped time.Time // zero while its desired status is RUNNING
	exit    types.Container
}

func newFargate(drain time.Duration) *fargate {
	f := &fargate{drain: drain}
	f.resize(3)
	return f
}

func (f *fargate) newTarget(t *testing.T, exec Executor) *Target {
	target, err := New(t.Context(), Config{API: f, Cluster: "c", Service: "bank", Do: true, Exec: exec})
	if err != nil {
		t.Fatal(err)
	}
	return target
}

func (f *fargate) listRunning() []*fargateTask {
	return slices.DeleteFunc(slices.Clone(f.tasks), func(task *fargateTask) bool { return !task.stopped.IsZero() })
}

func (f *fargate) resize(count int) {
	for len(f.listRunning()) < count {
		f.tasks = append(f.tasks, &fargateTask{id: fmt.Sprint("t", len(f.tasks)+1)})
	}
	for _, task := range f.listRunning()[count:] {
		task.stopped = time.Now().Add(f.drain)
	}
}

func (f *fargate) replaceTask(id string, exit types.Container) {
	f.mu.Lock()
	defer f.mu.Unlock()

	running := f.listRunning()
	for _, task := range running {
		if task.id == id {
			task.stopped, task.exit = time.Now().Add(f.drain), exit
		}
	}
	f.resize(len(running))
}

func (f *fargate) describeService(deployed time.Time) types.Service {
	s := newPaper(allow()).service
	s.EnableExecuteCommand = true
	s.DesiredCount, s.RunningCount = int32(len(f.listRunning())), int32(len(f.listRunning()))
	s.Deployments = []types.Deployment{{Id: aws.String(deployed.String()), Status: aws.String("PRIMARY"), RolloutState: "COMPLETED"}}
	return s
}

func (f *fargate) DescribeServices(context.Context, *ecs.DescribeServicesInput, ...func(*ecs.Options)) (*ecs.DescribeServicesOutput, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	s := f.describeService(f.deployed)
	if time.Since(f.deployed) < f.stale {
		s = f.describeService(time.Time{})
	} else if f.rewrite != nil && !f.deployed.IsZero() {
		s.Deployments = f.rewrite(s.Deployments)
	}
	return &ecs.DescribeServicesOutput{Services: []types.Service{s}}, nil
}

func (f *fargate) UpdateService(_ context.Context, in *ecs.UpdateServiceInput, _ ...func(*ecs.Options)) (*ecs.UpdateServiceOutput, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.denied != nil {
		return nil, f.denied
	}

	f.updates = append(f.updates, *in)
	if in.DesiredCount != nil {
		f.resize(int(*in.DesiredCount))
	}
	if count := len(f.listRunning()); in.ForceNewDeployment {
		f.deployed = time.Now()
		f.resize(0)
		f.resize(count)
	}
	return &ecs.UpdateServiceOutput{Service: new(f.describeService(f.deployed))}, nil
}

func (f *fargate) ListTasks(context.Context, *ecs.ListTasksInput, ...func(*ecs.Options)) (*ecs.ListTasksOutput, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	out := &ecs.ListTasksOutput{}
	for _, task := range f.listRunning() {
		out.TaskArns = append(out.TaskArns, task.id)
	}
	return out, nil
}

func (f *fargate) DescribeTasks(_ context.Context, in *ecs.DescribeTasksInput, _ ...func(*ecs.Options)) (*ecs.DescribeTasksOutput, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	out := &ecs.DescribeTasksOutput{}
	for i, task := range f.tasks {
		last, desired := "STOPPED", "STOPPED"
		switch {
		case !slices.Contains(in.Tasks, task.id):
			continue
		case task.stopped.IsZero():
			last, desired = "RUNNING", "RUNNING"
		case time.Now().Before(task.stopped):
			last = "DEACTIVATING"
		}

		address := types.KeyValuePair{Name: aws.String("privateIPv4Address"), Value: aws.String(fmt.Sprint("10.0.0.", i+1))}
		out.Tasks = append(out.Tasks, types.Task{
			TaskArn: &task.id, LastStatus: &last, DesiredStatus: &desired, Containers: []types.Container{task.exit},
			Attachments: []types.Attachment{{Details: []types.KeyValuePair{address}}},
		})
	}
	return out, nil
}

func (f *fargate) StopTask(_ context.Context, in *ecs.StopTaskInput, _ ...func(*ecs.Options)) (*ecs.StopTaskOutput, error) {
	f.replaceTask(*in.Task, types.Container{})
	return &ecs.StopTaskOutput{}, nil
}
