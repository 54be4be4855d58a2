//go:build aws

package onecs_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/onecs"
)

// The SDK as it is against an emulator: the tag, a deployment and another number of
// tasks.
func TestEmulatedServiceRequiresTag(t *testing.T) {
	if os.Getenv("AWS_ENDPOINT_URL") == "" {
		t.Fatal("AWS_ENDPOINT_URL is not set: '.ci/run aws' starts an emulator")
	}
	cfg, err := config.LoadDefaultConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	client, name := ecs.NewFromConfig(cfg), fmt.Sprintf("chaos-%d", time.Now().UnixNano())
	if _, err := client.CreateCluster(t.Context(), &ecs.CreateClusterInput{ClusterName: &name}); err != nil {
		t.Fatal(err)
	}
	if _, err := client.RegisterTaskDefinition(t.Context(), &ecs.RegisterTaskDefinitionInput{
		Family: &name, ContainerDefinitions: []types.ContainerDefinition{{Name: aws.String("bank"), Image: aws.String("bank"), Memory: aws.Int32(64)}},
	}); err != nil {
		t.Fatal(err)
	}

	made, err := client.CreateService(t.Context(), &ecs.CreateServiceInput{Cluster: &name, ServiceName: &name, TaskDefinition: &name, DesiredCount: aws.Int32(0)})
	if err != nil {
		t.Fatal(err)
	}
	of := onecs.Config{API: client, Cluster: name, Service: name, Do: true, Endpoints: []string{"bank.test:80"}}
	if _, err := onecs.New(t.Context(), of); !errors.Is(err, onecs.ErrNotAllowed) {
		t.Fatalf("without the tag: got %v, want %v", err, onecs.ErrNotAllowed)
	}
	if _, err := client.TagResource(t.Context(), &ecs.TagResourceInput{ResourceArn: made.Service.ServiceArn, Tags: []types.Tag{{Key: aws.String(onecs.TagKey), Value: aws.String(onecs.TagValue)}}}); err != nil {
		t.Fatal(err)
	}

	target, err := onecs.New(t.Context(), of)
	if err != nil {
		t.Fatal(err)
	}
	if tasks, err := target.Tasks(t.Context()); err != nil || len(tasks) != 0 {
		t.Errorf("got tasks %v, %v, want none", tasks, err)
	}
	if got := chaos.Abilities(target); !slices.Contains(got, chaos.Deploying) || slices.Contains(got, chaos.Killing) {
		t.Errorf("got abilities %v", got)
	}

	before, err := client.DescribeServices(t.Context(), &ecs.DescribeServicesInput{Cluster: &name, Services: []string{name}})
	if err != nil || len(before.Services) != 1 {
		t.Fatalf("got %+v, %v", before, err)
	}
	of.Do = false
	dry, err := onecs.New(t.Context(), of)
	if err != nil {
		t.Fatal(err)
	}
	if err := dry.Scale(t.Context(), 5); !errors.Is(err, onecs.ErrDryRun) {
		t.Errorf("dry run: got %v, want %v", err, onecs.ErrDryRun)
	}

	after, err := client.DescribeServices(t.Context(), &ecs.DescribeServicesInput{Cluster: &name, Services: []string{name}})
	if err != nil || len(after.Services) != 1 || after.Services[0].DesiredCount != 0 {
		t.Errorf("after a dry run: got %+v, %v, want no task desired", after, err)
	}
	if err := target.Stop(t.Context(), "arn:aws:ecs:eu-west-1:123456789012:task/"+name+"/none"); err == nil {
		t.Error("a task that is not there was stopped")
	}
}
