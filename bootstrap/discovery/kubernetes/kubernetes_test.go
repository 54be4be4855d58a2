package kubernetes_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/kubernetes"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/discoverytest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/kubetest"
)

const selector = "app.kubernetes.io/name=bank"

// pod is a change of the pod that a real API server described.
type pod func(p map[string]any)

// at sets a field of a pod, by its way.
func at(way string, value any) pod {
	return func(p map[string]any) {
		keys := strings.Split(way, ".")
		for _, key := range keys[:len(keys)-1] {
			p, _ = p[key].(map[string]any)
		}
		p[keys[len(keys)-1]] = value
	}
}

func address(ips ...string) pod {
	return func(p map[string]any) {
		at("status.podIP", ips[0])(p)
		var all []map[string]string
		for _, ip := range ips {
			all = append(all, map[string]string{"ip": ip})
		}
		at("status.podIPs", all)(p)
	}
}

// cluster serves pods, each a recorded one with changes.
func cluster(t *testing.T, pods ...[]pod) string {
	t.Helper()
	raw := kubetest.Answer(t, "bank-6b9f7c5d8-x2v4q")
	items := []map[string]any{}
	for _, changes := range pods {
		var p map[string]any
		if err := json.Unmarshal(raw, &p); err != nil {
			t.Fatal(err)
		}
		for _, change := range changes {
			change(p)
		}
		items = append(items, p)
	}

	return kubetest.InPod(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/namespaces/"+kubetest.Namespace+"/pods" || r.URL.Query().Get("labelSelector") != selector {
			http.Error(w, "got "+r.URL.String(), http.StatusBadRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"kind": "PodList", "items": items})
	}))
}

func newDiscovery(t *testing.T, cfg kubernetes.Config) *kubernetes.Discovery {
	t.Helper()
	cfg.Selector = selector
	d, err := kubernetes.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestConformance(t *testing.T) {
	discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
		t.Helper()
		var pods [][]pod
		for _, w := range want {
			pods = append(pods, []pod{address(w.Host)})
		}
		return newDiscovery(t, kubernetes.Config{ServiceAccount: cluster(t, pods...)})
	}})
}

func TestWhichPodsAreCandidates(t *testing.T) {
	for _, tt := range []struct {
		name string
		pod  []pod
		cfg  kubernetes.Config
		want string
	}{
		{"running, not ready", nil, kubernetes.Config{}, "10.77.1.2:9002"},
		{"pending, without an address", []pod{at("status.phase", "Pending"), address("")}, kubernetes.Config{}, ""},
		{"pending, with its address", []pod{at("status.phase", "Pending")}, kubernetes.Config{}, "10.77.1.2:9002"},
		{"about to stop", []pod{at("metadata.deletionTimestamp", "2026-12-22T16:00:00Z")}, kubernetes.Config{}, ""},
		{"succeeded", []pod{at("status.phase", "Succeeded")}, kubernetes.Config{}, ""},
		{"failed", []pod{at("status.phase", "Failed")}, kubernetes.Config{}, ""},
		{"two families", []pod{address("10.77.1.2", "fd00::1")}, kubernetes.Config{}, "10.77.1.2:9002"},
		{"two families, IPv6 preferred", []pod{address("10.77.1.2", "fd00::1")}, kubernetes.Config{IPv6: true}, "[fd00::1]:9002"},
		{"two families, IPv6 first", []pod{address("fd00::1", "10.77.1.2")}, kubernetes.Config{}, "[fd00::1]:9002"},
		{"IPv6 only", []pod{address("fd00::1")}, kubernetes.Config{}, "[fd00::1]:9002"},
		{"port by number", nil, kubernetes.Config{Port: "8558"}, "10.77.1.2:8558"},
		{"port by name", nil, kubernetes.Config{Port: "cluster"}, "10.77.1.2:25520"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.cfg.ServiceAccount = cluster(t, tt.pod)
			targets, err := newDiscovery(t, tt.cfg).Discover(t.Context())
			var got []string
			for _, target := range targets {
				got = append(got, target.Addr(9002))
			}
			if err != nil || strings.Join(got, ",") != tt.want {
				t.Errorf("got %q, %v, want %q", got, err, tt.want)
			}
		})
	}
}

func TestUnknownPortNameReturnsError(t *testing.T) {
	d := newDiscovery(t, kubernetes.Config{ServiceAccount: cluster(t, nil), Port: "http"})
	if got, err := d.Discover(t.Context()); err == nil || got != nil || !strings.Contains(err.Error(), `has a port named "http"`) {
		t.Errorf("got %v, %v, want the port named", got, err)
	}
}

func TestPodCountIsLimited(t *testing.T) {
	var log bytes.Buffer
	var pods [][]pod
	for i := range 9 {
		pods = append(pods, []pod{address(fmt.Sprintf("10.0.0.%d", i+1))})
	}
	d := newDiscovery(t, kubernetes.Config{ServiceAccount: cluster(t, pods...), MaxPods: 5, PollingInterval: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for range 2 {
		if got, err := d.Discover(t.Context()); err != nil || len(got) != 5 {
			t.Errorf("got %d pods, %v, want 5", len(got), err)
		}
	}
	if n := strings.Count(log.String(), "pods ignored"); n != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", n, &log)
	}
}

func TestAllProblemsOfAConfigurationAreReported(t *testing.T) {
	_, err := kubernetes.New(kubernetes.Config{Port: "70000", Namespace: "a/b", MaxPods: -1, PollingInterval: -1})
	for _, want := range []string{"Selector", "Port", "Namespace", "MaxPods", "PollingInterval"} {
		if err == nil || !strings.Contains(err.Error(), "Config."+want) {
			t.Errorf("got %v, want Config.%s in it", err, want)
		}
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	if _, err := kubernetes.New(kubernetes.Config{Selector: selector}); err == nil || !strings.Contains(err.Error(), "not a pod of Kubernetes") {
		t.Errorf("elsewhere: got %v, want it said", err)
	}
}
