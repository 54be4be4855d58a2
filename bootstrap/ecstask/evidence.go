package ecstask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/platform/awsapi"
)

// Evidence implements cluster.Evidence by asking ECS about the tasks of
// unresponsive nodes. The task role needs ecs:DescribeTasks.
type Evidence struct {
	cluster string
	client  sdk.DescribeTasksAPIClient
}

// NewEvidence returns an Evidence for the ECS cluster with the given name or ARN.
// If client is nil, it creates one with the SDK's default configuration.
func NewEvidence(ctx context.Context, cluster string, client sdk.DescribeTasksAPIClient) (*Evidence, error) {
	if cluster == "" {
		return nil, errors.New("ecstask: no ECS cluster: name it, as Task.Cluster does")
	}
	if client == nil {
		base, err := awsapi.Load(ctx, "")
		if err != nil {
			return nil, fmt.Errorf("ecstask: %w", err)
		}
		client = sdk.NewFromConfig(base)
	}
	return &Evidence{cluster: cluster, client: client}, nil
}

// batch is the maximum number of tasks in one DescribeTasks request.
const batch = 100

// Stopped returns the nodes whose task has the status STOPPED. No other status proves
// their death: a task that is STOPPING may still run, and ECS may not know a new task yet.
func (e *Evidence) Stopped(ctx context.Context, nodes []member.Node) ([]member.NodeID, error) {
	byTask := map[string][]member.NodeID{}
	var tasks []string
	for _, n := range nodes {
		if id, ok := platform.TaskID(n.ID); ok {
			if byTask[id] == nil {
				tasks = append(tasks, id)
			}
			byTask[id] = append(byTask[id], n.ID)
		}
	}

	var stopped []member.NodeID
	for part := range slices.Chunk(tasks, batch) {
		out, err := e.client.DescribeTasks(ctx, &sdk.DescribeTasksInput{Cluster: &e.cluster, Tasks: part})
		if err != nil {
			return nil, fmt.Errorf("ecstask: %w", awsapi.Explain(err, "ecs:DescribeTasks"))
		}
		for _, t := range out.Tasks {
			arn := aws.ToString(t.TaskArn)
			if aws.ToString(t.LastStatus) == "STOPPED" {
				stopped = append(stopped, byTask[arn[strings.LastIndexByte(arn, '/')+1:]]...)
			}
		}
	}
	return stopped, nil
}
