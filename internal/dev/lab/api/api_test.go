package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/aws/aws-sdk-go-v2/service/servicediscovery"
	"github.com/aws/smithy-go"

	discovery "github.com/holdfast-go/holdfast/bootstrap/discovery/ecs"
	"github.com/holdfast-go/holdfast/bootstrap/ecstask"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/platform/awsapi"
	"github.com/holdfast-go/holdfast/internal/platform/cloudmap"
)

// platform is a backend that remembers.
type platform struct {
	mu   sync.Mutex
	now  Snapshot
	ages []time.Duration
	said []string
}

func (p *platform) Snapshot(age time.Duration) *Snapshot {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ages = append(p.ages, age)
	s := p.now
	return &s
}

func (p *platform) say(format string, args ...any) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.said = append(p.said, fmt.Sprintf(format, args...))
	return nil
}

func (p *platform) StopTask(id, reason string) error { return p.say("stop %s %s", id, reason) }

func (p *platform) UpdateService(u Update) error {
	if u.Desired == nil {
		return errors.New("nothing to change")
	}
	return p.say("update %d revision %d force %v", *u.Desired, u.Revision, u.Force)
}

func (p *platform) Register(r Revision) (int, error) { return 3, p.say("register %s", r.Image) }

func (p *platform) Protect(id string, until time.Time) error {
	return p.say("protect %s %v", id, !until.IsZero())
}

func taskID(i int) string { return fmt.Sprintf("%032x", i) }

func newPlatform(tasks int) *platform {
	p := &platform{now: Snapshot{
		Region: "us-east-1", Account: "123456789012", Cluster: "bank-Cluster", Parameters: map[string]string{"bank-NewCluster": "true"},
		Revisions: []Revision{{Number: 1, Image: "bank:1", Container: "bank"}, {Number: 2, Image: "bank:2", Container: "bank", Environment: map[string]string{"A": "b"}}},
		Service: Service{
			Name: "bank", Family: "bank", Desired: tasks, MinimumPercent: 100, MaximumPercent: 200, Tags: map[string]string{"chaos": "allowed"},
			Deployments: []Deployment{{ID: "ecs-svc/1", Revision: 2, Rollout: "COMPLETED", Primary: true, Running: tasks}},
		},
	}}
	for i := range tasks {
		p.now.Tasks = append(p.now.Tasks, Task{
			ID: taskID(i), Zone: "us-east-1a", Container: "bank", Addr: netip.AddrFrom4([4]byte{10, 77, byte(i / 200), byte(i%200 + 1)}), Revision: 2,
			LastStatus: "RUNNING", DesiredStatus: "RUNNING", Health: "HEALTHY", Created: time.Unix(1000, 0), Started: time.Unix(1001, 0),
		})
	}
	return p
}

// rig is a server and the SDK's clients of it.
type rig struct {
	*platform
	server *Server
	cfg    aws.Config
	ecs    *ecs.Client
	url    string
}

// to sends every request to one address, whatever host it is for.
type to struct{ host string }

func (t to) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = t.host
	return http.DefaultTransport.RoundTrip(r)
}

func serve(t *testing.T, p *platform) *rig {
	t.Helper()
	server := New(p)
	s := httptest.NewServer(server)
	t.Cleanup(s.Close)
	cfg, err := awsapi.Load(t.Context(), "us-east-1")
	if err != nil {
		t.Fatal(err)
	}
	cfg.BaseEndpoint, cfg.Credentials = aws.String("http://api.lab"), credentials.NewStaticCredentialsProvider("a", "b", "")
	cfg.HTTPClient = &http.Client{Transport: to{strings.TrimPrefix(s.URL, "http://")}}
	return &rig{platform: p, server: server, cfg: cfg, ecs: ecs.NewFromConfig(cfg), url: s.URL}
}

func TestSDKDecodesResponses(t *testing.T) {
	r := serve(t, newPlatform(250))
	d, err := discovery.New(t.Context(), discovery.Config{Cluster: "bank-Cluster", Services: []string{"bank"}, Client: r.ecs, Port: 9002})
	if err != nil {
		t.Fatal(err)
	}

	targets, err := d.Discover(t.Context())
	if err != nil || len(targets) != 250 {
		t.Errorf("discovery by the ECS API: got %d targets, %v, want 250", len(targets), err)
	}
	c, err := cloudmap.New(t.Context(), cloudmap.Config{Namespace: "bank-cluster.local", Service: "bank", Client: servicediscovery.NewFromConfig(r.cfg)})
	if err != nil {
		t.Fatal(err)
	}
	if targets, err := c.Discover(t.Context()); err != nil || len(targets) != 250 {
		t.Errorf("discovery by Cloud Map: got %d targets, %v, want 250", len(targets), err)
	}

	r.now.Tasks[3].LastStatus, r.now.Tasks[3].DesiredStatus = "STOPPED", "STOPPED"
	e, err := ecstask.NewEvidence(t.Context(), "bank-Cluster", r.ecs)
	if err != nil {
		t.Fatal(err)
	}

	dead := ecstask.Task{ID: taskID(3)}.NodeID("1")
	got, err := e.Stopped(t.Context(), []member.Node{{ID: dead}, {ID: ecstask.Task{ID: taskID(4)}.NodeID("1")}})
	if err != nil || !slices.Equal(got, []member.NodeID{dead}) {
		t.Errorf("evidence: got %v, %v, want %s", got, err, dead)
	}
}

func TestOperatorsAskAndTellByTheSDK(t *testing.T) {
	r := serve(t, newPlatform(3))
	services, err := r.ecs.DescribeServices(t.Context(), &ecs.DescribeServicesInput{Cluster: aws.String("bank-Cluster"), Services: []string{"bank", "no"}, Include: []types.ServiceField{types.ServiceFieldTags}})
	if err != nil || len(services.Services) != 1 || len(services.Failures) != 1 {
		t.Fatalf("got %+v, %v", services, err)
	}

	s := services.Services[0]
	if s.RunningCount != 3 || *s.Tags[0].Value != "allowed" || s.Deployments[0].RolloutState != types.DeploymentRolloutStateCompleted || *s.DeploymentConfiguration.MaximumPercent != 200 {
		t.Errorf("got %+v", s)
	}
	if _, err := r.ecs.StopTask(t.Context(), &ecs.StopTaskInput{Cluster: aws.String("bank-Cluster"), Task: aws.String(taskID(1)), Reason: aws.String("why")}); err != nil {
		t.Error(err)
	}

	if _, err := r.ecs.RegisterTaskDefinition(t.Context(), &ecs.RegisterTaskDefinitionInput{
		Family: aws.String("bank"), ContainerDefinitions: []types.ContainerDefinition{{Name: aws.String("bank"), Image: aws.String("bank:3")}},
	}); err != nil {
		t.Error(err)
	}

	if _, err := r.ecs.UpdateService(t.Context(), &ecs.UpdateServiceInput{
		Cluster: aws.String("bank-Cluster"), Service: aws.String("bank"), DesiredCount: aws.Int32(5), TaskDefinition: aws.String("bank:1"), ForceNewDeployment: true,
	}); err != nil {
		t.Error(err)
	}

	if _, err := r.ecs.UpdateTaskProtection(t.Context(), &ecs.UpdateTaskProtectionInput{Cluster: aws.String("bank-Cluster"), Tasks: []string{taskID(2)}, ProtectionEnabled: true}); err != nil {
		t.Error(err)
	}
	if _, err := r.ecs.GetTaskProtection(t.Context(), &ecs.GetTaskProtectionInput{Cluster: aws.String("bank-Cluster")}); err != nil {
		t.Error(err)
	}
	if _, err := r.ecs.ListTagsForResource(t.Context(), &ecs.ListTagsForResourceInput{ResourceArn: s.ServiceArn}); err != nil {
		t.Error(err)
	}

	def, err := r.ecs.DescribeTaskDefinition(t.Context(), &ecs.DescribeTaskDefinitionInput{TaskDefinition: aws.String("bank")})
	if err != nil || *def.TaskDefinition.ContainerDefinitions[0].Environment[0].Name != "A" {
		t.Errorf("got %+v, %v, want the latest revision", def, err)
	}
	want := []string{"stop " + taskID(1) + " why", "register bank:3", "update 5 revision 1 force true", "protect " + taskID(2) + " true"}
	if !slices.Equal(r.said, want) {
		t.Errorf("got %q, want %q", r.said, want)
	}
}

func list(ctx context.Context, r *rig) error {
	_, err := r.ecs.ListTasks(ctx, &ecs.ListTasksInput{Cluster: aws.String("bank-Cluster")})
	return err
}

func TestSwitchesRefuseAsAWSDoes(t *testing.T) {
	r := serve(t, newPlatform(3))
	for want, change := range map[string]func(*Switches){
		"ThrottlingException":   func(s *Switches) { *s = Switches{Throttled: true} },
		"AccessDeniedException": func(s *Switches) { *s = Switches{Denied: []string{"ecs:ListTasks"}} },
	} {
		r.server.Switch(change)
		err := list(t.Context(), r)
		if api, ok := errors.AsType[smithy.APIError](err); !ok || api.ErrorCode() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	r.server.Switch(func(s *Switches) { *s = Switches{} })
	for _, allowed := range []bool{false, true} {
		r.server.Authorize(func(caller netip.Addr, action string) bool {
			return allowed && caller.IsLoopback() && action == "ecs:ListTasks"
		})
		if err := list(t.Context(), r); (err == nil) != allowed {
			t.Errorf("the role allows it: %v, got %v", allowed, err)
		}
	}

	r.server.Switch(func(s *Switches) { *s = Switches{Stale: time.Second} })
	if err := list(t.Context(), r); err != nil {
		t.Error(err)
	}
	if age := r.ages[len(r.ages)-1]; age < 0 || age > time.Second {
		t.Errorf("got an answer %v old, want at most 1 s", age)
	}

	r.server.Switch(func(s *Switches) { *s = Switches{Delay: time.Hour} })
	ctx, cancel := context.WithCancel(t.Context())
	asked := make(chan error, 1)
	go func() { asked <- list(ctx, r) }()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()

	for r.server.Asked()["ecs:ListTasks"] < 6 { // each is counted
		<-tick.C
	}
	cancel()
	if err := <-asked; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want no answer", err)
	}
}

func TestMissingResourcesReturnAWSErrors(t *testing.T) {
	r := serve(t, newPlatform(3))
	_, err := r.ecs.ListTasks(t.Context(), &ecs.ListTasksInput{Cluster: aws.String("other")})
	if _, ok := errors.AsType[*types.ClusterNotFoundException](err); !ok {
		t.Errorf("another cluster: got %v", err)
	}

	_, err = r.ecs.ListTasks(t.Context(), &ecs.ListTasksInput{Cluster: aws.String("bank-Cluster"), ServiceName: aws.String("other")})
	if _, ok := errors.AsType[*types.ServiceNotFoundException](err); !ok {
		t.Errorf("another service: got %v", err)
	}
	_, err = r.ecs.DescribeTasks(t.Context(), &ecs.DescribeTasksInput{Cluster: aws.String("bank-Cluster"), Tasks: make([]string, 101)})
	if _, ok := errors.AsType[*types.InvalidParameterException](err); !ok {
		t.Errorf("101 tasks: got %v", err)
	}

	_, err = r.ecs.ListClusters(t.Context(), &ecs.ListClustersInput{})
	if api, ok := errors.AsType[smithy.APIError](err); !ok || api.ErrorCode() != "UnknownOperationException" {
		t.Errorf("an operation that is not served: got %v", err)
	}
}

// post sends a request without the SDK.
func post(t *testing.T, url, target, body string) (int, map[string]any) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("X-Amz-Target", target)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close() //nolint:errcheck // it was only read

	raw, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	var v map[string]any
	if err := json.Unmarshal(raw, &v); err != nil {
		t.Fatalf("%s: %v", raw, err)
	}
	return res.StatusCode, v
}

func TestParametersAreRead(t *testing.T) {
	r := serve(t, newPlatform(0))
	_, got := post(t, r.url, "AmazonSSM.GetParameter", `{"Name":"bank-NewCluster"}`)
	if p, ok := got["Parameter"].(map[string]any); !ok || p["Value"] != "true" {
		t.Errorf("got %v", got)
	}
	status, got := post(t, r.url, "AmazonSSM.GetParameter", `{"Name":"other"}`)
	if status != http.StatusBadRequest || got["__type"] != "ParameterNotFound" {
		t.Errorf("got %d %v", status, got)
	}
	if _, got := post(t, r.url, "AmazonSSM.GetParameters", `{"Names":["other","bank-NewCluster"]}`); fmt.Sprint(got["InvalidParameters"]) != "[other]" {
		t.Errorf("got %v", got)
	}
}

func FuzzRequests(f *testing.F) {
	f.Add("AmazonEC2ContainerServiceV20141113.ListTasks", `{"cluster":"bank-Cluster","nextToken":"x","maxResults":-1}`)
	f.Add("AmazonEC2ContainerServiceV20141113.UpdateService", `{"cluster":"bank-Cluster","service":"bank","desiredCount":1,"taskDefinition":"bank:9"}`)
	f.Add("AmazonSSM.GetParameters", `{"Names":["a"]}`)
	f.Fuzz(func(t *testing.T, target, body string) {
		p := newPlatform(3)
		w := httptest.NewRecorder()
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body))
		req.Header.Set("X-Amz-Target", target)
		New(p).ServeHTTP(w, req)
		if (w.Code != http.StatusOK && w.Code != http.StatusBadRequest) || !json.Valid(w.Body.Bytes()) {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}
