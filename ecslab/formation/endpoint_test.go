package main

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery/ecs"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/findtest"
)

// ask asks the endpoint by the real discovery and SDK.
func ask(t *testing.T, e *endpoint, cluster, service string) (string, error) {
	t.Helper()
	server := httptest.NewServer(e)
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_REGION", "lab-1")
	t.Setenv("AWS_ACCESS_KEY_ID", "lab")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "lab")
	d, err := ecs.New(t.Context(), ecs.Config{Cluster: cluster, Services: []string{service}})
	if err != nil {
		t.Fatal(err)
	}

	targets, err := d.Discover(t.Context())
	var addrs []string
	for _, target := range targets {
		addrs = append(addrs, target.Addr(9002))
	}
	slices.Sort(addrs)
	return strings.Join(addrs, " "), err
}

func TestEndpointServesRealDiscovery(t *testing.T) {
	e := &endpoint{}
	halves := findtest.Views()[0]
	e.reset([]string{"127.0.0.1", "10.0.0.2", "10.0.0.3"}, halves, 1, time.Now().Add(time.Hour))
	if got, err := ask(t, e, ecsCluster, ecsService); err != nil || got != "10.0.0.3:9002 127.0.0.1:9002" {
		t.Errorf("while answers differ: got %q, %v, want the caller's half", got, err)
	}

	e.reset([]string{"127.0.0.1", "10.0.0.2", "10.0.0.3"}, halves, 1, time.Now())
	if got, err := ask(t, e, ecsCluster, ecsService); err != nil || got != "10.0.0.2:9002 10.0.0.3:9002 127.0.0.1:9002" {
		t.Errorf("after that: got %q, %v, want all", got, err)
	}
	if _, err := ask(t, e, "other", ecsService); err == nil || !strings.Contains(err.Error(), "no such ECS cluster") {
		t.Errorf("another cluster: got %v, want it to be refused", err)
	}
	if _, err := ask(t, e, ecsCluster, "other"); err == nil || !strings.Contains(err.Error(), "no such service") {
		t.Errorf("another service: got %v, want it to be refused", err)
	}
}
