//go:build aws

package ecstask_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	sdk "github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/aws/aws-sdk-go-v2/service/servicediscovery"

	"github.com/holdfast-go/holdfast/bootstrap/discovery/ecs"
	"github.com/holdfast-go/holdfast/bootstrap/ecstask"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/platform/cloudmap"
)

// cli runs the aws command, which the environment sends to the same endpoint.
func cli(t *testing.T, out any, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "aws", append(args, "--output", "json")...)
	cmd.Stderr = os.Stderr
	raw, err := cmd.Output()
	if err != nil {
		t.Fatalf("aws %s: %v (Debian: apt-get install awscli)", strings.Join(args, " "), err)
	}
	if out == nil {
		return
	}
	if err := json.Unmarshal(raw, out); err != nil {
		t.Fatalf("aws %s: %v: %s", strings.Join(args, " "), err, raw)
	}
}

// age says after how many looks the emulator's tasks go one step further in
// their life; by itself each look ends them.
func age(t *testing.T, looks int) {
	t.Helper()
	body := fmt.Sprintf(`{"model_name": "ecs::task", "transition": {"progression": "manual", "times": %d}}`, looks)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, os.Getenv("AWS_ENDPOINT_URL")+"/moto-api/state-manager/set-transition", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if err := res.Body.Close(); err != nil || res.StatusCode/100 != 2 {
		t.Fatalf("got %s, %v", res.Status, err)
	}
}

// service is an ECS with tasks of one family.
type service struct {
	client  *sdk.Client
	cluster string
	arns    []string
}

func newService(t *testing.T, tasks int) *service {
	t.Helper()
	if os.Getenv("AWS_ENDPOINT_URL") == "" {
		t.Fatal("AWS_ENDPOINT_URL is not set: '.ci/run aws' starts an emulator")
	}
	age(t, 1_000_000)
	base, err := config.LoadDefaultConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	s := &service{client: sdk.NewFromConfig(base), cluster: fmt.Sprintf("holdfast-%d", time.Now().UnixNano())}
	if _, err := s.client.CreateCluster(t.Context(), &sdk.CreateClusterInput{ClusterName: &s.cluster}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.client.RegisterTaskDefinition(t.Context(), &sdk.RegisterTaskDefinitionInput{
		Family: &s.cluster, NetworkMode: types.NetworkModeAwsvpc, Cpu: aws.String("256"), Memory: aws.String("512"),
		RequiresCompatibilities: []types.Compatibility{types.CompatibilityFargate},
		ContainerDefinitions:    []types.ContainerDefinition{{Name: aws.String("bank"), Image: aws.String("bank"), Memory: aws.Int32(512)}},
	}); err != nil {
		t.Fatal(err)
	}

	var subnets struct {
		Subnets []struct {
			SubnetID string `json:"SubnetId"`
		}
	}
	cli(t, &subnets, "ec2", "describe-subnets")
	for range tasks {
		out, err := s.client.RunTask(t.Context(), &sdk.RunTaskInput{
			Cluster: &s.cluster, TaskDefinition: &s.cluster, LaunchType: types.LaunchTypeFargate, Count: aws.Int32(1),
			Tags: []types.Tag{{Key: aws.String("colour"), Value: aws.String([]string{"blue", "green"}[len(s.arns)%2])}},
			NetworkConfiguration: &types.NetworkConfiguration{AwsvpcConfiguration: &types.AwsVpcConfiguration{
				Subnets: []string{subnets.Subnets[0].SubnetID}, SecurityGroups: []string{},
			}},
		})
		if err != nil || len(out.Tasks) != 1 {
			t.Fatalf("run task: %v, %v", out, err)
		}
		s.arns = append(s.arns, *out.Tasks[0].TaskArn)
	}
	return s
}

// addresses are what the aws command says of the tasks.
func (s *service) addresses(t *testing.T) []string {
	t.Helper()
	var out []string
	for part := range slices.Chunk(s.arns, 100) {
		var said struct {
			Tasks []struct {
				Attachments []struct {
					Details []struct{ Name, Value string }
				}
			}
		}
		cli(t, &said, append([]string{"ecs", "describe-tasks", "--cluster", s.cluster, "--tasks"}, part...)...)
		for _, task := range said.Tasks {
			for _, kv := range task.Attachments[0].Details {
				if kv.Name == "privateIPv4Address" {
					out = append(out, kv.Value+":9002")
				}
			}
		}
	}
	slices.Sort(out)
	return out
}

func discover(t *testing.T, cfg ecs.Config) []string {
	t.Helper()
	d, err := ecs.New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	targets, err := d.Discover(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, target := range targets {
		out = append(out, target.Addr(9002))
	}
	slices.Sort(out)
	return out
}

func TestDiscoveryMatchesAWSCLI(t *testing.T) {
	s := newService(t, 105)
	want := s.addresses(t)
	if got := discover(t, ecs.Config{Cluster: s.cluster, Services: []string{"bank"}}); len(want) != 105 || !slices.Equal(got, want) {
		t.Errorf("got %d targets, want the %d that the aws command names", len(got), len(want))
	}
	if got := discover(t, ecs.Config{Cluster: s.cluster, Services: []string{"bank"}, Tags: map[string]string{"colour": "green"}}); len(got) != 52 {
		t.Errorf("by tag: got %d targets, want 52", len(got))
	}
}

func TestErrorIdentifiesUnknownCluster(t *testing.T) {
	d, err := ecs.New(t.Context(), ecs.Config{Cluster: "nowhere", Services: []string{"bank"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Discover(t.Context()); err == nil || !strings.Contains(err.Error(), "no such ECS cluster") || !strings.Contains(err.Error(), `"nowhere"`) {
		t.Errorf("got %v, want it to name the cluster", err)
	}
}

func TestStoppedTaskIsEvidence(t *testing.T) {
	s := newService(t, 2)
	e, err := ecstask.NewEvidence(t.Context(), s.cluster, nil)
	if err != nil {
		t.Fatal(err)
	}

	var nodes []member.Node
	for _, arn := range s.arns {
		nodes = append(nodes, member.Node{ID: ecstask.Task{ID: arn[strings.LastIndexByte(arn, '/')+1:]}.NodeID("1")})
	}
	if got, err := e.Stopped(t.Context(), nodes); err != nil || len(got) != 0 {
		t.Errorf("both run: got %v, %v, want none", got, err)
	}

	cli(t, nil, "ecs", "stop-task", "--cluster", s.cluster, "--task", s.arns[0])
	age(t, 1)
	for range 100 {
		got, err := e.Stopped(t.Context(), nodes)
		if err != nil {
			t.Fatal(err)
		}
		if len(got) > 0 {
			if len(got) != 1 || got[0] != nodes[0].ID {
				t.Errorf("got %v, want %v", got, nodes[0].ID)
			}
			return
		}
	}
	t.Error("a task that was stopped is no evidence")
}

func TestCloudMapReturnsRegisteredInstances(t *testing.T) {
	if os.Getenv("AWS_ENDPOINT_URL") == "" {
		t.Fatal("AWS_ENDPOINT_URL is not set: '.ci/run aws' starts an emulator")
	}
	name := fmt.Sprintf("n%d.local", time.Now().UnixNano())
	cli(t, nil, "servicediscovery", "create-http-namespace", "--name", name)
	var namespaces struct{ Namespaces []struct{ ID, Name string } }
	cli(t, &namespaces, "servicediscovery", "list-namespaces")
	var created struct{ Service struct{ ID string } }
	for _, n := range namespaces.Namespaces {
		if n.Name == name {
			cli(t, &created, "servicediscovery", "create-service", "--name", "chat", "--namespace-id", n.ID)
		}
	}

	for i := range 9 { // more than DNS would answer
		cli(t, nil, "servicediscovery", "register-instance", "--service-id", created.Service.ID, "--instance-id", fmt.Sprint(i),
			"--attributes", fmt.Sprintf("AWS_INSTANCE_IPV4=10.0.0.%d,AWS_INSTANCE_PORT=9001", i+1))
	}
	// The SDK puts "data-" in front of the host, which AWS has and an emulator has not.
	base, err := config.LoadDefaultConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	endpoint, err := url.Parse(os.Getenv("AWS_ENDPOINT_URL"))
	if err != nil {
		t.Fatal(err)
	}
	base.HTTPClient = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, endpoint.Host)
	}}}
	d, err := cloudmap.New(t.Context(), cloudmap.Config{Namespace: name, Service: "chat", Client: servicediscovery.NewFromConfig(base)})
	if err != nil {
		t.Fatal(err)
	}

	got, err := d.Discover(t.Context())
	if err != nil || len(got) != 9 {
		t.Errorf("got %d targets, %v, want 9", len(got), err)
	}
}
