package ecs_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/aggregate"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/ecs"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/bootstrap/internal/lookup"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/discoverytest"
)

// account is an ECS that holds tasks by service.
type account struct {
	tasks     map[string][]types.Task
	missing   []string // services that do not exist
	page      int
	listErr   error
	descErr   error
	lists     int
	described []int // tasks per DescribeTasks
}

func (a *account) ListTasks(ctx context.Context, in *sdk.ListTasksInput, _ ...func(*sdk.Options)) (*sdk.ListTasksOutput, error) {
	a.lists++
	if err := errors.Join(ctx.Err(), a.listErr); err != nil {
		return nil, err
	}
	if aws.ToString(in.Cluster) != "production" || in.DesiredStatus != types.DesiredStatusRunning {
		return nil, fmt.Errorf("got cluster %q and status %q", aws.ToString(in.Cluster), in.DesiredStatus)
	}
	if slices.Contains(a.missing, aws.ToString(in.ServiceName)) {
		return nil, &types.ServiceNotFoundException{}
	}

	tasks := a.tasks[aws.ToString(in.ServiceName)]
	from, _ := strconv.Atoi(aws.ToString(in.NextToken))
	to := len(tasks)
	out := &sdk.ListTasksOutput{}
	if a.page > 0 && from+a.page < to {
		to = from + a.page
		out.NextToken = aws.String(strconv.Itoa(to))
	}

	for _, t := range tasks[from:to] {
		out.TaskArns = append(out.TaskArns, *t.TaskArn)
	}
	return out, nil
}

func (a *account) DescribeTasks(ctx context.Context, in *sdk.DescribeTasksInput, _ ...func(*sdk.Options)) (*sdk.DescribeTasksOutput, error) {
	if err := errors.Join(ctx.Err(), a.descErr); err != nil {
		return nil, err
	}
	if !slices.Contains(in.Include, types.TaskFieldTags) {
		return nil, errors.New("tags were not asked for")
	}

	a.described = append(a.described, len(in.Tasks))
	out := &sdk.DescribeTasksOutput{}
	for _, arn := range in.Tasks {
		found := false
		for _, tasks := range a.tasks {
			for _, t := range tasks {
				if *t.TaskArn == arn && !found {
					out.Tasks, found = append(out.Tasks, t), true
				}
			}
		}
		if !found {
			out.Failures = append(out.Failures, types.Failure{Arn: aws.String(arn), Reason: aws.String("MISSING")})
		}
	}
	return out, nil
}

// running is a task of Fargate with an address.
func running(n int, ip string, change ...func(*types.Task)) types.Task {
	t := types.Task{
		TaskArn:       aws.String(fmt.Sprintf("arn:aws:ecs:eu-west-1:1:task/production/%032x", n)),
		LastStatus:    aws.String("RUNNING"),
		DesiredStatus: aws.String("RUNNING"),
		Attachments: []types.Attachment{{Type: aws.String("ElasticNetworkInterface"), Details: []types.KeyValuePair{
			{Name: aws.String("subnetId"), Value: aws.String("subnet-1")},
			{Name: aws.String("privateIPv4Address"), Value: aws.String(ip)},
		}}},
		Containers: []types.Container{
			{Name: aws.String("sidecar"), NetworkInterfaces: []types.NetworkInterface{{PrivateIpv4Address: aws.String(ip)}}},
			{Name: aws.String("bank"), NetworkInterfaces: []types.NetworkInterface{{PrivateIpv4Address: aws.String(ip)}}},
		},
	}
	for _, f := range change {
		f(&t)
	}
	return t
}

func status(last string) func(*types.Task) {
	return func(t *types.Task) { t.LastStatus = aws.String(last) }
}

func newDiscovery(t *testing.T, a *account, change ...func(*ecs.Config)) *ecs.Discovery {
	t.Helper()
	cfg := ecs.Config{Cluster: "production", Services: []string{"bank"}, Client: a}
	for _, f := range change {
		f(&cfg)
	}
	d, err := ecs.New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func ask(t *testing.T, a *account, change ...func(*ecs.Config)) ([]string, error) {
	t.Helper()
	targets, err := newDiscovery(t, a, change...).Discover(t.Context())
	addrs := make([]string, 0, len(targets))
	for _, target := range targets {
		addrs = append(addrs, target.Addr(9002))
	}
	return addrs, err
}

func TestConformance(t *testing.T) {
	discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
		t.Helper()
		a := &account{tasks: map[string][]types.Task{}}
		for i, w := range want {
			a.tasks["bank"] = append(a.tasks["bank"], running(i, w.Host))
		}
		return newDiscovery(t, a)
	}})
}

func TestWhichTasksAreCandidates(t *testing.T) {
	bridge := func(t *types.Task) {
		t.Attachments = nil
		for i := range t.Containers {
			t.Containers[i].NetworkInterfaces = nil
		}
	}
	tagged := func(kv ...string) func(*types.Task) {
		return func(t *types.Task) {
			for i := 0; i < len(kv); i += 2 {
				t.Tags = append(t.Tags, types.Tag{Key: aws.String(kv[i]), Value: aws.String(kv[i+1])})
			}
		}
	}
	both := func(t *types.Task) {
		t.Attachments[0].Details = append(t.Attachments[0].Details, types.KeyValuePair{Name: aws.String("ipv6Address"), Value: aws.String("fd00::1")})
	}
	onlyIPv6 := func(t *types.Task) {
		t.Attachments[0].Details = []types.KeyValuePair{{Name: aws.String("ipv6Address"), Value: aws.String("fd00::1")}}
		for i := range t.Containers {
			t.Containers[i].NetworkInterfaces = []types.NetworkInterface{{Ipv6Address: aws.String("fd00::1")}}
		}
	}
	tests := []struct {
		name   string
		task   types.Task
		change func(*ecs.Config)
		want   string
	}{
		{"running", running(1, "10.0.0.1"), nil, "10.0.0.1:9002"},
		{"pending, with its address", running(1, "10.0.0.1", status("PENDING")), nil, "10.0.0.1:9002"},
		{"activating", running(1, "10.0.0.1", status("ACTIVATING")), nil, "10.0.0.1:9002"},
		{"provisioning, without an address yet", running(1, "", status("PROVISIONING")), nil, ""},
		{"deactivating", running(1, "10.0.0.1", status("DEACTIVATING")), nil, ""},
		{"stopping", running(1, "10.0.0.1", status("STOPPING")), nil, ""},
		{"deprovisioning", running(1, "10.0.0.1", status("DEPROVISIONING")), nil, ""},
		{"stopped", running(1, "10.0.0.1", status("STOPPED")), nil, ""},
		{"told to stop", running(1, "10.0.0.1", func(t *types.Task) { t.DesiredStatus = aws.String("STOPPED") }), nil, ""},
		{"bridge network", running(1, "10.0.0.1", bridge), nil, ""},
		{"all tags", running(1, "10.0.0.1", tagged("env", "prod", "x", "y")), func(c *ecs.Config) { c.Tags = map[string]string{"env": "prod", "x": "y"} }, "10.0.0.1:9002"},
		{"one tag of two", running(1, "10.0.0.1", tagged("env", "prod")), func(c *ecs.Config) { c.Tags = map[string]string{"env": "prod", "x": "y"} }, ""},
		{"other value", running(1, "10.0.0.1", tagged("env", "test")), func(c *ecs.Config) { c.Tags = map[string]string{"env": "prod"} }, ""},
		{"container by name", running(1, "10.0.0.1"), func(c *ecs.Config) { c.Container = "bank" }, "10.0.0.1:9002"},
		{"no such container", running(1, "10.0.0.1"), func(c *ecs.Config) { c.Container = "shop" }, ""},
		{"two families", running(1, "10.0.0.1", both), nil, "10.0.0.1:9002"},
		{"two families, IPv6 preferred", running(1, "10.0.0.1", both), func(c *ecs.Config) { c.IPv6 = true }, "[fd00::1]:9002"},
		{"IPv6 only", running(1, "", onlyIPv6), nil, "[fd00::1]:9002"},
		{"no attachment, but containers with addresses", running(1, "10.0.0.1", func(t *types.Task) { t.Attachments = nil }), nil, "10.0.0.1:9002"},
		{"own port", running(1, "10.0.0.1"), func(c *ecs.Config) { c.Port = 8558 }, "10.0.0.1:8558"},
		{"another service", running(1, "10.0.0.1"), func(c *ecs.Config) { c.Services = []string{"shop"} }, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			a := &account{tasks: map[string][]types.Task{"bank": {tt.task}}}
			if tt.change == nil {
				tt.change = func(*ecs.Config) {}
			}
			got, err := ask(t, a, tt.change)
			if err != nil || strings.Join(got, ",") != tt.want {
				t.Errorf("got %q, %v, want %q", got, err, tt.want)
			}
		})
	}
}

func TestTaskPaginationAndBatching(t *testing.T) {
	a := &account{tasks: map[string][]types.Task{}, page: 30}
	for i := range 230 {
		a.tasks["bank"] = append(a.tasks["bank"], running(i, fmt.Sprintf("10.0.%d.%d", i/200, i%200+1)))
	}
	a.tasks["blue"] = a.tasks["bank"][:3] // a name that overlaps
	got, err := ask(t, a, func(c *ecs.Config) { c.Services = []string{"bank", "blue"} })
	if err != nil || len(got) != 230 {
		t.Fatalf("got %d tasks, %v, want 230 without duplicates", len(got), err)
	}
	if want := []int{100, 100, 30}; !slices.Equal(a.described, want) {
		t.Errorf("got batches of %v, want %v", a.described, want)
	}
}

func TestTaskCountIsLimited(t *testing.T) {
	var log bytes.Buffer
	a := &account{tasks: map[string][]types.Task{}, page: 10}
	for i := range 500 {
		a.tasks["bank"] = append(a.tasks["bank"], running(i, fmt.Sprintf("10.0.%d.%d", i/200, i%200+1)))
	}
	got, err := ask(t, a, func(c *ecs.Config) { c.MaxTasks, c.Logger = 50, slog.New(slog.NewTextHandler(&log, nil)) })
	if err != nil || len(got) != 50 || a.lists > 6 || !strings.Contains(log.String(), "tasks ignored") {
		t.Errorf("got %d tasks by %d lists, %v, want 50 by 6 and a warning:\n%s", len(got), a.lists, err, &log)
	}
}

func TestErrorsIncludeRemedy(t *testing.T) {
	denied := &smithy.GenericAPIError{Code: "AccessDeniedException", Message: "User is not authorized"}
	tests := []struct {
		name string
		a    *account
		want []string
	}{
		{"may not list", &account{listErr: denied}, []string{"add ecs:ListTasks to the policy", `cluster "production"`, `service "bank"`}},
		{"may not describe", &account{descErr: denied, tasks: map[string][]types.Task{"bank": {running(1, "10.0.0.1")}}}, []string{"add ecs:DescribeTasks to the policy"}},
		{"no such cluster", &account{listErr: &types.ClusterNotFoundException{}}, []string{"no such ECS cluster", `"production"`}},
		{"no such service", &account{listErr: &types.ServiceNotFoundException{}}, []string{"no such service", `"bank"`}},
		{"throttled", &account{listErr: &smithy.GenericAPIError{Code: "ThrottlingException"}}, []string{"more slowly"}},
		{"hangs", &account{listErr: context.DeadlineExceeded}, []string{"VPC endpoint"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := ask(t, tt.a)
			for _, want := range tt.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q in it", err, want)
				}
			}
		})
	}
}

func TestResultCachedForPollingInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &account{tasks: map[string][]types.Task{"bank": {running(1, "10.0.0.1")}}}
		d := newDiscovery(t, a, func(c *ecs.Config) { c.PollingInterval = 3 * time.Second })
		for range 7 {
			if _, err := d.Discover(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if a.lists != 3 {
			t.Errorf("7 s: got %d requests, want 3", a.lists)
		}
	})
}

func TestTasksWithoutAddressWarnOnce(t *testing.T) {
	var log bytes.Buffer
	a := &account{tasks: map[string][]types.Task{"bank": {running(1, ""), running(2, "10.0.0.2")}}}
	d := newDiscovery(t, a, func(c *ecs.Config) {
		c.PollingInterval, c.Logger = time.Nanosecond, slog.New(slog.NewTextHandler(&log, nil))
	})
	for range 3 {
		if got, err := d.Discover(t.Context()); err != nil || len(got) != 1 {
			t.Fatalf("got %v, %v", got, err)
		}
	}
	if n := strings.Count(log.String(), "awsvpc"); n != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", n, &log)
	}
}

func TestAllProblemsOfAConfigurationAreReported(t *testing.T) {
	_, err := ecs.New(t.Context(), ecs.Config{Port: -1, MaxTasks: -1, PollingInterval: -1, Tags: map[string]string{"": "x"}, Client: &account{}})
	for _, want := range []string{"Services", "Port", "MaxTasks", "PollingInterval", "Tags"} {
		if err == nil || !strings.Contains(err.Error(), "Config."+want) {
			t.Errorf("got %v, want Config.%s in it", err, want)
		}
	}
}

func TestMissingService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		a := &account{tasks: map[string][]types.Task{"api": {running(1, "10.0.0.1")}}, missing: []string{"workers"}}
		d := newDiscovery(t, a, func(c *ecs.Config) {
			c.Services, c.Logger = []string{"workers", "api"}, slog.New(slog.NewTextHandler(&log, nil))
		})
		expect := func(source discovery.Discovery, host string, incomplete bool) {
			t.Helper()
			got, gaps, err := lookup.Discover(t.Context(), source)
			if err != nil || len(got) != 1 || got[0].Host != host || strings.Contains(gaps.Missing, "workers") != incomplete {
				t.Errorf("got %v, %+v, %v, want %s, incomplete: %v", got, gaps, err, host, incomplete)
			}
		}

		for _, pause := range []time.Duration{0, 0, time.Hour} { // the second result is cached
			time.Sleep(pause)
			expect(d, "10.0.0.1", true)
		}
		if strings.Count(log.String(), "services=workers") != 1 {
			t.Errorf("got the log %q, want one warning", &log)
		}

		// An aggregate prefers a complete source.
		fallback, _ := static.Parse("10.0.0.9")
		withFallback, _ := aggregate.New(0, d, fallback)
		withoutFallback, _ := aggregate.New(0, d, d)
		expect(withFallback, "10.0.0.9", false)
		expect(withoutFallback, "10.0.0.1", true)

		a.missing = nil
		time.Sleep(time.Hour)
		expect(d, "10.0.0.1", false)

		a.missing = []string{"api", "workers"}
		time.Sleep(time.Hour)
		if got, err := d.Discover(t.Context()); err == nil {
			t.Errorf("got %v although all services are missing, want an error", got)
		}
	})
}
