package kubepod

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/kubetest"
)

var _ cluster.Evidence = (*Evidence)(nil)

// files serves recorded answers of a real API server by the last part of their path.
func files(t *testing.T) http.Handler {
	t.Helper()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := filepath.Base(r.URL.Path)
		if strings.Contains(name, "gone") {
			name = "missing"
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(kubetest.Answer(t, name))
	})
}

func TestReadPodMetadata(t *testing.T) {
	dir := kubetest.InPod(t, files(t))
	for _, tt := range []struct{ name, ip, revision, wantIP string }{
		{"bank-6b9f7c5d8-x2v4q", "", "2", "10.77.1.2"},
		{"bank-6b9f7c5d8-x2v4q", "fd00::2", "2", "fd00::2"},
		{"ledger-0", "10.77.2.2", "3", "10.77.2.2"},
	} {
		t.Setenv("POD_NAME", tt.name)
		t.Setenv("POD_IP", tt.ip)
		got, err := read(t.Context(), dir)
		want := Pod{
			Name: tt.name, Namespace: kubetest.Namespace, Revision: tt.revision, IP: netip.MustParseAddr(tt.wantIP),
			StopTimeout: 2 * time.Minute, ServiceAccount: dir,
		}
		if err != nil || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", tt.name, got, err, want)
		}
	}

	t.Setenv("POD_NAME", "gone")
	if _, err := read(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "set POD_NAME") {
		t.Errorf("a wrong name: got %v, want it to say how the pod learns its name", err)
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	if _, err := Read(t.Context()); !errors.Is(err, ErrNotKubernetes) {
		t.Errorf("elsewhere: got %v, want ErrNotKubernetes", err)
	}
}

func TestExitEvidenceRequiresOwnContainer(t *testing.T) {
	const node = member.NodeID("bank-6b9f7c5d8-x2v4q.3653f79435335375")
	signed := func(id member.NodeID) string { return signature + string(id) + "\n" }
	terminated := func(message string) string {
		text, err := json.Marshal(message)
		if err != nil {
			t.Fatal(err)
		}
		return `{"terminated":{"exitCode":137,"reason":"Error","message":` + string(text) + `}}`
	}
	const running = `{"running":{"startedAt":"2026-12-22T16:00:00Z"}}`
	for _, tt := range []struct {
		name, status string
		want         bool
	}{
		{"it runs", `{"phase":"Running","containerStatuses":[{"state":` + running + `}]}`, false},
		{"it has terminated", `{"phase":"Running","containerStatuses":[{"state":` + terminated(signed(node)) + `}]}`, true},
		{"another container runs beside it", `{"phase":"Running","containerStatuses":[{"state":` + running + `},{"state":` + terminated(signed(node)) + `}]}`, true},
		{"it has terminated, and was started again", `{"phase":"Running","containerStatuses":[{"state":` + running + `,"lastState":` + terminated(signed(node)) + `}]}`, true},
		{"the runtime has something to say, too", `{"containerStatuses":[{"state":` + terminated("out of memory: "+signed(node)) + `}]}`, true},
		{"the node before it in this pod has terminated", `{"phase":"Running","containerStatuses":[{"state":` + terminated(signed("bank-6b9f7c5d8-x2v4q.1")) + `}]}`, false},
		{"a node whose id begins like it", `{"containerStatuses":[{"state":` + terminated(signed(node+"0")) + `}]}`, false},
		{"the machine is lost, so the pod has failed", `{"phase":"Failed","reason":"NodeLost","containerStatuses":[{"state":` + running + `}]}`, false},
		{"the kubelet has not found the container", `{"phase":"Failed","containerStatuses":[{"state":` + terminated("The container could not be located when the pod was terminated") + `}]}`, false},
		{"the kubelet has reported nothing", `{"phase":"Unknown"}`, false},
	} {
		dir := kubetest.InPod(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/api/v1/namespaces/bank/pods/bank-6b9f7c5d8-x2v4q" {
				http.NotFound(w, r)
				return
			}
			_, _ = w.Write([]byte(`{"kind":"Pod","status":` + tt.status + `}`))
		}))
		e, err := NewEvidence(Pod{ServiceAccount: dir}, nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := e.Stopped(t.Context(), []member.Node{{ID: "node-1.3653f79435335375"}, {ID: node}, {ID: "3653f79435335375"}})
		if want := []member.NodeID{node}; err != nil || slices.Equal(got, want) != tt.want || len(got) > 1 {
			t.Errorf("%s: got %v, %v, want proof %v", tt.name, got, err, tt.want)
		}
	}
}

func TestRemovedPodIsNotEvidence(t *testing.T) {
	e, err := NewEvidence(Pod{ServiceAccount: kubetest.InPod(t, files(t))}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := e.Stopped(t.Context(), []member.Node{{ID: "bank-6b9f7c5d8-gone1.1"}}); err != nil || got != nil {
		t.Errorf("got %v, %v, want nothing", got, err)
	}
}

func TestManySilentNodesAreAskedAboutInTurn(t *testing.T) {
	asked := map[string]int{}
	e, err := NewEvidence(Pod{ServiceAccount: kubetest.InPod(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked[r.URL.Path]++
		http.NotFound(w, r)
	}))}, nil)
	if err != nil {
		t.Fatal(err)
	}

	var nodes []member.Node
	for i := range 2 * mostAsked {
		nodes = append(nodes, member.Node{ID: Pod{Name: "bank-" + string(rune('a'+i))}.NodeID("1")})
	}
	for range 2 {
		if _, err := e.Stopped(t.Context(), nodes); err != nil {
			t.Fatal(err)
		}
	}

	if len(asked) != len(nodes) {
		t.Errorf("got %d pods asked about in two queries, want all %d", len(asked), len(nodes))
	}
}

// The failure detector and the roll call query the platform independently.
func TestOverlappingQueriesSkipNoPod(t *testing.T) {
	asked := make(chan string, 4)
	resume := make(chan struct{})
	e, err := NewEvidence(Pod{ServiceAccount: kubetest.InPod(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- filepath.Base(r.URL.Path)
		<-resume
		http.NotFound(w, r)
	}))}, nil)
	if err != nil {
		t.Fatal(err)
	}

	var queries sync.WaitGroup
	var got []string
	for _, nodes := range [][]member.Node{{{ID: "a.1"}, {ID: "b.1"}, {ID: "c.1"}}, {{ID: "d.1"}}} {
		queries.Go(func() {
			if _, err := e.Stopped(t.Context(), nodes); err != nil {
				t.Error(err)
			}
		})
		got = append(got, <-asked)
	}
	close(resume)
	queries.Wait()

	for len(asked) > 0 {
		got = append(got, <-asked)
	}
	slices.Sort(got)
	if want := []string{"a", "b", "c", "d"}; !slices.Equal(got, want) {
		t.Errorf("got requests for %v, want %v", got, want)
	}
}

// Nothing orders these queries, so the race detector sees any state that they share without synchronization.
func TestConcurrentQueries(t *testing.T) {
	var requests atomic.Int64
	e, err := NewEvidence(Pod{ServiceAccount: kubetest.InPod(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.NotFound(w, r)
	}))}, nil)
	if err != nil {
		t.Fatal(err)
	}

	var queries sync.WaitGroup
	for range 8 {
		queries.Go(func() {
			if _, err := e.Stopped(t.Context(), []member.Node{{ID: "a.1"}, {ID: "b.1"}}); err != nil {
				t.Error(err)
			}
		})
	}
	queries.Wait()

	if got := requests.Load(); got != 16 {
		t.Errorf("got %d requests, want 16", got)
	}
}

func TestTerminationMessageContainsNodeID(t *testing.T) {
	log := filepath.Join(t.TempDir(), "termination-log")
	pod := Pod{Name: "bank-0", TerminationLog: log}
	if err := Sign(pod, pod.NodeID("1")); err == nil {
		t.Error("without the file that Kubernetes makes: got no error")
	}
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, incarnation := range []string{"1", "2"} {
		if err := Sign(pod, pod.NodeID(incarnation)); err != nil {
			t.Fatal(err)
		}
	}

	if got, err := os.ReadFile(log); err != nil || string(got) != "holdfast-node=bank-0.1\nholdfast-node=bank-0.2\n" {
		t.Errorf("got %q, %v, want the ids of both nodes", got, err)
	}
}

func TestNodeIDIdentifiesPod(t *testing.T) {
	for _, name := range []string{"bank-0", "bank.v2-6b9f7c5d8-x2v4q"} {
		if got, ok := platform.PodName(Pod{Name: name}.NodeID("3653f79435335375")); !ok || got != name {
			t.Errorf("got %q, %v, want %q", got, ok, name)
		}
	}
	for _, id := range []member.NodeID{"", ".", "a.", ".1", "3653f79435335375"} {
		if got, ok := platform.PodName(id); ok {
			t.Errorf("%q: got pod %q, want none", id, got)
		}
	}
}
