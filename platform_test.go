package holdfast

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
)

func TestRefusalsDefaultDependsOnPod(t *testing.T) {
	pod := &platform.Pod{Name: "shop-1"}
	for _, tt := range []struct {
		cfg      Config
		distrust bool
	}{
		{Config{}, false},
		{Config{Pod: pod}, true},
		{Config{Refusals: DistrustRefusals}, true},
		{Config{Pod: pod, Refusals: TrustRefusals}, false},
	} {
		if got := tt.cfg.withDefaults().clusterConfig().DistrustRefusals; got != tt.distrust {
			t.Errorf("pod %v, Refusals %q: got distrust %v, want %v", tt.cfg.Pod != nil, tt.cfg.Refusals, got, tt.distrust)
		}
	}

	if err := (Config{Cluster: "shop", Refusals: "no"}).Validate(); !strings.Contains(fmt.Sprint(err), "Refusals must be") {
		t.Errorf("got %v, want an error about Refusals", err)
	}
}

// kubectl port-forward connects to 127.0.0.1 inside the pod.
func TestPodManagementListensEverywhere(t *testing.T) {
	pod := &platform.Pod{Name: "shop-1", IP: netip.MustParseAddr("10.1.2.3")}
	for bind, want := range map[string][2]string{"": {"0.0.0.0:9002", "10.1.2.3:25520"}, "10.9.9.9": {"10.9.9.9:9002", "10.9.9.9:25520"}} {
		c := Config{Pod: pod, BindHost: bind}.withDefaults()
		if got := [2]string{c.managementBindAddr(), c.clusterBindAddr()}; got != want {
			t.Errorf("BindHost %q: got %v, want %v", bind, got, want)
		}
	}
}

func TestClusterPortInUse(t *testing.T) {
	_, port, _ := net.SplitHostPort(mustStart(t.Context(), t, alone()).Self().Addr)
	cfg := alone()
	cfg.ClusterPort, _ = strconv.Atoi(port)
	if _, err := Start(t.Context(), cfg); !strings.Contains(fmt.Sprint(err), "ClusterPort") || strings.Contains(fmt.Sprint(err), "BindAddr") {
		t.Errorf("got %v, want an error that names ClusterPort", err)
	}
}
