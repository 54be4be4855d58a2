//go:build scale

package scale

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
)

// ListTasks and DescribeTasks share one token bucket for each account and region.
const (
	ecsBurst   = 100
	ecsRate    = 20
	ecsPage    = 100
	ecsLatency = 50 * time.Millisecond
)

// stoppedAfter is the assumed time until ECS reports a lost task as stopped.
const stoppedAfter = 20 * time.Second

// ecsAPI lists the rig's places as tasks. The ARN of a task is its address.
type ecsAPI struct {
	w        *world
	killedAt sync.Map // by node ID

	mu     sync.Mutex
	used   float64
	usedAt time.Time
}

func (e *ecsAPI) admit() error {
	time.Sleep(ecsLatency/2 + rand.N(ecsLatency))
	e.w.add("ecs request", 1, 0)

	e.mu.Lock()
	defer e.mu.Unlock()
	e.used, e.usedAt = max(0, e.used-ecsRate*time.Since(e.usedAt).Seconds()), time.Now()
	if *throttle && e.used+1 > ecsBurst {
		e.w.add("ecs throttled", 1, 0)
		return errors.New("ThrottlingException")
	}
	e.used++
	return nil
}

func (e *ecsAPI) ListTasks(ctx context.Context, in *sdk.ListTasksInput, _ ...func(*sdk.Options)) (*sdk.ListTasksOutput, error) {
	if err := e.admit(); err != nil {
		return nil, err
	}
	all, err := e.w.rig.Discover(ctx)
	from, _ := strconv.Atoi(aws.ToString(in.NextToken))
	out := &sdk.ListTasksOutput{}
	for _, t := range all[min(from, len(all)):min(from+ecsPage, len(all))] {
		out.TaskArns = append(out.TaskArns, t.Host)
	}
	if from+ecsPage < len(all) {
		out.NextToken = new(strconv.Itoa(from + ecsPage))
	}
	return out, err
}

func (e *ecsAPI) DescribeTasks(_ context.Context, in *sdk.DescribeTasksInput, _ ...func(*sdk.Options)) (*sdk.DescribeTasksOutput, error) {
	if err := e.admit(); err != nil {
		return nil, err
	}
	out := &sdk.DescribeTasksOutput{}
	for _, host := range in.Tasks {
		container := types.Container{NetworkInterfaces: []types.NetworkInterface{{PrivateIpv4Address: &host}}}
		out.Tasks = append(out.Tasks, types.Task{Containers: []types.Container{container}})
	}
	return out, nil
}

// evidence is one process's access to the API.
type evidence struct {
	*ecsAPI

	process *rig.Process
}

// Stopped implements cluster.Evidence. Like ecstask.Evidence, it needs one request for a list of nodes.
func (e evidence) Stopped(_ context.Context, nodes []member.Node) (stopped []member.NodeID, err error) {
	if e.process.Dead() {
		return nil, nil
	}
	if err := e.admit(); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		at, _ := e.killedAt.Load(n.ID)
		if at, ok := at.(time.Time); ok && time.Since(at) >= stoppedAfter {
			stopped = append(stopped, n.ID)
		}
	}
	return stopped, nil
}
