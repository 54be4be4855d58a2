package cloudmap_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/servicediscovery"
	"github.com/aws/aws-sdk-go-v2/service/servicediscovery/types"
	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/discoverytest"
	"github.com/holdfast-go/holdfast/internal/platform/cloudmap"
)

// namespace answers instances by their attributes.
type namespace struct {
	instances []map[string]string
	err       error
	asked     int
}

func (n *namespace) DiscoverInstances(ctx context.Context, in *sdk.DiscoverInstancesInput, _ ...func(*sdk.Options)) (*sdk.DiscoverInstancesOutput, error) {
	n.asked++
	if err := errors.Join(ctx.Err(), n.err); err != nil {
		return nil, err
	}
	if aws.ToString(in.NamespaceName) != "test.local" || aws.ToString(in.ServiceName) != "chat" || aws.ToInt32(in.MaxResults) != 1000 {
		return nil, fmt.Errorf("got request %+v", in)
	}
	out := &sdk.DiscoverInstancesOutput{}
	for _, a := range n.instances {
		out.Instances = append(out.Instances, types.HttpInstanceSummary{Attributes: a})
	}
	return out, nil
}

func newDiscovery(t *testing.T, n *namespace, change ...func(*cloudmap.Config)) *cloudmap.Discovery {
	t.Helper()
	cfg := cloudmap.Config{Namespace: "test.local", Service: "chat", Client: n}
	for _, f := range change {
		f(&cfg)
	}
	d, err := cloudmap.New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestConformance(t *testing.T) {
	discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
		t.Helper()
		n := &namespace{}
		for _, w := range want {
			n.instances = append(n.instances, map[string]string{"AWS_INSTANCE_IPV4": w.Host})
		}
		return newDiscovery(t, n)
	}})
}

func TestWhichAddressIsTaken(t *testing.T) {
	tests := []struct {
		name       string
		attributes map[string]string
		change     func(*cloudmap.Config)
		want       string
	}{
		{"IPv4", map[string]string{"AWS_INSTANCE_IPV4": "10.0.0.1", "AWS_INSTANCE_PORT": "9001"}, nil, "10.0.0.1:9002"},
		{"both", map[string]string{"AWS_INSTANCE_IPV4": "10.0.0.1", "AWS_INSTANCE_IPV6": "fd00::1"}, nil, "10.0.0.1:9002"},
		{"both, IPv6 preferred", map[string]string{"AWS_INSTANCE_IPV4": "10.0.0.1", "AWS_INSTANCE_IPV6": "fd00::1"}, func(c *cloudmap.Config) { c.IPv6 = true }, "[fd00::1]:9002"},
		{"IPv6 only", map[string]string{"AWS_INSTANCE_IPV6": "fd00::1"}, nil, "[fd00::1]:9002"},
		{"management port registered", map[string]string{"AWS_INSTANCE_IPV4": "10.0.0.1", "HOLDFAST_MANAGEMENT_PORT": "8558"}, nil, "10.0.0.1:8558"},
		{"management port configured", map[string]string{"AWS_INSTANCE_IPV4": "10.0.0.1", "HOLDFAST_MANAGEMENT_PORT": "8558"}, func(c *cloudmap.Config) { c.Port = 1 }, "10.0.0.1:1"},
		{"bad port registered", map[string]string{"AWS_INSTANCE_IPV4": "10.0.0.1", "HOLDFAST_MANAGEMENT_PORT": "99999"}, nil, "10.0.0.1:9002"},
		{"no address", map[string]string{"AWS_INSTANCE_CNAME": "x"}, nil, ""},
		{"bad address", map[string]string{"AWS_INSTANCE_IPV4": "0.0.0.0"}, nil, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if tt.change == nil {
				tt.change = func(*cloudmap.Config) {}
			}
			got, err := newDiscovery(t, &namespace{instances: []map[string]string{tt.attributes, tt.attributes}}, tt.change).Discover(t.Context())
			addr := ""
			if len(got) > 0 {
				addr = got[0].Addr(9002)
			}
			if err != nil || addr != tt.want || len(got) > 1 {
				t.Errorf("got %v, %v, want %q", got, err, tt.want)
			}
		})
	}
}

func TestErrorsIncludeRemedy(t *testing.T) {
	for want, err := range map[string]error{
		"no such namespace": &types.NamespaceNotFound{},
		"no such service":   &types.ServiceNotFound{},
		"add servicediscovery:DiscoverInstances to the policy": &smithy.GenericAPIError{Code: "AccessDeniedException"},
		"more slowly": &types.RequestLimitExceeded{},
	} {
		_, got := newDiscovery(t, &namespace{err: err}).Discover(t.Context())
		if !errors.Is(got, err) || !strings.Contains(got.Error(), want) {
			t.Errorf("got %v, want %q in it", got, want)
		}
	}
}

func TestResultCachedForPollingInterval(t *testing.T) {
	n := &namespace{}
	d := newDiscovery(t, n)
	for range 3 {
		if _, err := d.Discover(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n.asked != 1 {
		t.Errorf("got %d requests, want 1", n.asked)
	}
}

func TestAllProblemsOfAConfigurationAreReported(t *testing.T) {
	_, err := cloudmap.New(t.Context(), cloudmap.Config{Port: -1, PollingInterval: -1, Client: &namespace{}})
	for _, want := range []string{"Namespace", "Service", "Port", "PollingInterval"} {
		if err == nil || !strings.Contains(err.Error(), "Config."+want) {
			t.Errorf("got %v, want Config.%s in it", err, want)
		}
	}
}
