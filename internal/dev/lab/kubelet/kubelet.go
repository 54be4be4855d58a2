//go:build linux

package kubelet

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/resolver"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// Config of a [Kubelet]. Plane, VPC and Logs have no defaults.
type Config struct {
	Plane *Plane
	VPC   *vpc.VPC
	// Images by the name that pods give, without a tag. PostgreSQL's is played by the server
	// that this machine has.
	Images map[string]task.Image
	// Lag is how late clients of a Service learn of its endpoints. Defaults to 2 s.
	Lag time.Duration
	// Logs is a directory for the logs of pods.
	Logs string
	// Logger defaults to one that discards.
	Logger *slog.Logger
}

// beat is how often the API server is asked for news.
const beat = 200 * time.Millisecond

// Kubelet plays the machines of a cluster, one in each zone.
type Kubelet struct {
	*task.Faults // by the names of pods

	cfg  Config
	pods sync.WaitGroup

	mu      sync.Mutex
	running map[string]*instance // by the pod's UID
	views   []view               // of the endpoints, the oldest first
	silent  map[string]bool      // machines whose kubelet does nothing
}

// view is what the endpoints of all Services were.
type view struct {
	at       time.Time
	services map[string]*endpoints
}

// endpoints of a Service that may get connections.
type endpoints struct{ ready, stopping []netip.Addr }

// New registers the machines.
func New(ctx context.Context, cfg Config) (*Kubelet, error) {
	if cfg.Lag == 0 {
		cfg.Lag = 2 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}

	for z := vpc.Zone(1); z <= vpc.Zones; z++ {
		labels := map[string]string{"kubernetes.io/hostname": machineName(z), "topology.kubernetes.io/zone": z.Name(), "kubernetes.io/os": "linux"}
		room := map[string]string{"cpu": "16", "memory": "64Gi", "pods": "110"}
		node := map[string]any{
			"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": machineName(z), "labels": labels},
			"status": map[string]any{"capacity": room, "allocatable": room, "conditions": []map[string]string{{"type": "Ready", "status": "True", "reason": "KubeletReady", "lastHeartbeatTime": now(), "lastTransitionTime": now()}}},
		}
		if err := cfg.Plane.do(ctx, http.MethodPost, "/api/v1/nodes", node, nil); err != nil {
			return nil, err
		}
	}
	return &Kubelet{Faults: task.NewFaults(cfg.VPC, nil), cfg: cfg, running: map[string]*instance{}, silent: map[string]bool{}}, nil
}

// machineName is the name of the one machine of a zone.
func machineName(z vpc.Zone) string { return "machine-" + z.Name() }

// Run runs pods until ctx ends, and then kills them.
func (k *Kubelet) Run(ctx context.Context) error {
	defer k.pods.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dns := make(chan error, 1)
	go func() { dns <- resolver.New(k.resolve).Run(ctx, netip.AddrPortFrom(vpc.Resolver(), 53)) }()
	for {
		if err := errors.Join(k.syncPods(ctx), k.syncEndpoints(ctx)); err != nil && ctx.Err() == nil {
			k.cfg.Logger.WarnContext(ctx, "asking the API server", slog.Any("error", err))
		}
		select {
		case err := <-dns:
			return err
		default:
		}
		if !wait.Sleep(ctx, beat) {
			return nil
		}
	}
}

// syncPods starts pods that are new, and stops those that are deleted.
func (k *Kubelet) syncPods(ctx context.Context) error {
	var list struct {
		Items []pod `json:"items"`
	}
	if err := k.cfg.Plane.do(ctx, http.MethodGet, "/api/v1/pods", nil, &list); err != nil {
		return err
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	listed := map[string]bool{}
	for i := range list.Items {
		p := &list.Items[i]
		listed[p.Metadata.UID] = true
		if p.Spec.NodeName == "" {
			if err := k.schedule(ctx, p, list.Items); err != nil {
				return err
			}
		}

		if p.Spec.NodeName == "" || k.silent[p.Spec.NodeName] {
			continue
		}
		t := k.running[p.Metadata.UID]
		if t == nil && p.Metadata.DeletionTimestamp == "" {
			t = newInstance(k, p)
			k.running[p.Metadata.UID] = t
			k.pods.Go(func() { t.runLifecycle(ctx) })
		}

		if t != nil && p.Metadata.DeletionTimestamp != "" {
			t.delete(time.Duration(p.Metadata.DeletionGracePeriodSeconds) * time.Second)
		}
	}

	for uid, t := range k.running {
		if !listed[uid] && !k.silent[t.pod.Spec.NodeName] { // it was deleted by force
			t.delete(0)
		}
	}
	return nil
}

// schedule puts a pod on the machine that has the fewest of its revision, so one zone gets
// no more than another.
func (k *Kubelet) schedule(ctx context.Context, p *pod, all []pod) error {
	var best string
	least := len(all) + 1
	for z := vpc.Zone(1); z <= vpc.Zones; z++ {
		n := 0
		for i := range all {
			if all[i].Spec.NodeName == machineName(z) && all[i].Metadata.Labels["pod-template-hash"] == p.Metadata.Labels["pod-template-hash"] {
				n++
			}
		}
		if n < least && !k.silent[machineName(z)] {
			best, least = machineName(z), n
		}
	}

	path := "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
	binding := map[string]any{"metadata": map[string]string{"name": p.Metadata.Name}, "target": map[string]string{"kind": "Node", "name": best}}
	if err := k.cfg.Plane.do(ctx, http.MethodPost, path+"/binding", binding, nil); err != nil {
		return err
	}
	return k.cfg.Plane.do(ctx, http.MethodGet, path, nil, p) // with the labels of the machine
}

// syncEndpoints notes the endpoints of all Services.
func (k *Kubelet) syncEndpoints(ctx context.Context) error {
	var list struct {
		Items []struct {
			Metadata struct {
				Labels map[string]string `json:"labels"`
			} `json:"metadata"`
			Endpoints []struct {
				Addresses  []netip.Addr `json:"addresses"`
				Conditions struct {
					Ready, Serving, Terminating bool
				} `json:"conditions"`
			} `json:"endpoints"`
		} `json:"items"`
	}
	if err := k.cfg.Plane.do(ctx, http.MethodGet, "/apis/discovery.k8s.io/v1/endpointslices", nil, &list); err != nil {
		return err
	}

	v := view{at: time.Now(), services: map[string]*endpoints{}}
	for _, slice := range list.Items {
		name := slice.Metadata.Labels["kubernetes.io/service-name"]
		if v.services[name] == nil {
			v.services[name] = &endpoints{}
		}
		for _, e := range slice.Endpoints {
			switch c := e.Conditions; {
			case c.Ready:
				v.services[name].ready = append(v.services[name].ready, e.Addresses...)
			case c.Serving && c.Terminating:
				v.services[name].stopping = append(v.services[name].stopping, e.Addresses...)
			}
		}
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.views = append(k.views, v)
	for len(k.views) > 1 && time.Since(k.views[1].at) >= k.cfg.Lag {
		k.views = k.views[1:]
	}
	return nil
}

// Endpoints are the addresses that a new connection to a Service may lead to: those that
// were ready a moment ago, or else those that still served while they stopped.
func (k *Kubelet) Endpoints(service string) []netip.Addr {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.views) == 0 || k.views[0].services[service] == nil {
		return nil
	}
	if e := k.views[0].services[service]; len(e.ready) == 0 {
		return e.stopping
	}
	return k.views[0].services[service].ready
}

// Endpoint is one of them, as kube-proxy chooses it for a connection; false for none.
func (k *Kubelet) Endpoint(service string) (netip.Addr, bool) {
	all := k.Endpoints(service)
	if len(all) == 0 {
		return netip.Addr{}, false
	}
	return all[rand.IntN(len(all))], true
}

// resolve answers the DNS of pods: names of Services, whatever follows the first dot.
func (k *Kubelet) resolve(name string) ([]netip.Addr, time.Duration, bool) {
	service, _, _ := strings.Cut(name, ".")
	all := k.Endpoints(service)
	return all, time.Second, len(all) > 0
}

// Silence has the kubelet of a machine do and report nothing, as when the machine is cut
// off; its processes go on.
func (k *Kubelet) Silence(machine string, silent bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.silent[machine] = silent
}

// Pod is one that runs.
type Pod struct {
	Name, Machine string
	Place         *vpc.Task
	Process       *task.Process
}

// Pods that run, with a process.
func (k *Kubelet) Pods() []Pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	var all []Pod
	for _, t := range k.running {
		if t.proc != nil {
			all = append(all, Pod{t.pod.Metadata.Name, t.pod.Spec.NodeName, t.place, t.proc})
		}
	}
	return all
}
