package ecstask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
)

var _ cluster.Evidence = (*Evidence)(nil)

// statuses answers the last status of tasks; those it does not know fail.
type statuses struct {
	byID map[string]string
	err  error
	asks []int
}

func (s *statuses) DescribeTasks(_ context.Context, in *sdk.DescribeTasksInput, _ ...func(*sdk.Options)) (*sdk.DescribeTasksOutput, error) {
	if s.err != nil {
		return nil, s.err
	}
	s.asks = append(s.asks, len(in.Tasks))
	out := &sdk.DescribeTasksOutput{}
	for _, id := range in.Tasks {
		arn := aws.String("arn:aws:ecs:eu-west-1:1:task/production/" + id)
		if status := s.byID[id]; status != "" {
			out.Tasks = append(out.Tasks, types.Task{TaskArn: arn, LastStatus: aws.String(status)})
		} else {
			out.Failures = append(out.Failures, types.Failure{Arn: arn, Reason: aws.String("MISSING")})
		}
	}
	return out, nil
}

func TestOnlyAStoppedTaskIsEvidence(t *testing.T) {
	s := &statuses{byID: map[string]string{}}
	e, err := NewEvidence(t.Context(), "production", s)
	if err != nil {
		t.Fatal(err)
	}

	var nodes []member.Node
	add := func(i int, status, incarnation string) member.NodeID {
		task := Task{ID: fmt.Sprintf("%032x", i)}
		s.byID[task.ID] = status
		nodes = append(nodes, member.Node{ID: task.NodeID(incarnation)})
		return nodes[len(nodes)-1].ID
	}
	for i, status := range []string{"RUNNING", "STOPPING", "DEPROVISIONING", "DEACTIVATING", "PENDING", ""} {
		add(i, status, "1")
	}

	want := []member.NodeID{add(20, "STOPPED", "1"), add(20, "STOPPED", "2"), add(21, "STOPPED", "1")}
	nodes = append(nodes, member.Node{ID: "3653f79435335375"}) // it says nothing of its task
	got, err := e.Stopped(t.Context(), nodes)
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestTasksAreAskedAboutByTheHundred(t *testing.T) {
	s := &statuses{byID: map[string]string{}}
	e, err := NewEvidence(t.Context(), "production", s)
	if err != nil {
		t.Fatal(err)
	}

	var nodes []member.Node
	for i := range 150 {
		nodes = append(nodes, member.Node{ID: Task{ID: fmt.Sprintf("%032x", i)}.NodeID("1")})
	}
	if _, err := e.Stopped(t.Context(), nodes); err != nil || !slices.Equal(s.asks, []int{100, 50}) {
		t.Errorf("got %v, %v, want batches of 100 and 50", s.asks, err)
	}

	s.asks = nil
	if got, err := e.Stopped(t.Context(), nil); err != nil || got != nil || s.asks != nil {
		t.Errorf("about nobody: got %v, %v and %d requests, want none", got, err, len(s.asks))
	}
}

func TestRefusedEvidenceNamesThePermission(t *testing.T) {
	e, err := NewEvidence(t.Context(), "production", &statuses{err: &smithy.GenericAPIError{Code: "AccessDeniedException"}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = e.Stopped(t.Context(), []member.Node{{ID: Task{ID: taskID}.NodeID("1")}})
	if _, ok := errors.AsType[smithy.APIError](err); !ok || !strings.Contains(err.Error(), "add ecs:DescribeTasks to the policy") {
		t.Errorf("got %v, want the permission named", err)
	}
	if _, err := NewEvidence(t.Context(), "", &statuses{}); err == nil {
		t.Error("no cluster: got no error")
	}
}
