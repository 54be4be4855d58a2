//go:build linux && kubernetes

package kubelet

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/bootstrap/discovery/kubernetes"
	"github.com/holdfast-go/holdfast/bootstrap/kubepod"
	nodes "github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// inPod makes this test one that runs in a pod of the bank, and returns the directory of its
// service account.
func (c *cluster) inPod(t *testing.T) string {
	t.Helper()
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	t.Setenv("KUBERNETES_SERVICE_PORT", "6443")
	authority, err := os.ReadFile(filepath.Join(c.plane.dir, "certs", "apiserver.crt"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"ca.crt": string(authority), "namespace": "bank", "token": c.kubectl(t, "-n", "bank", "create", "token", "bank")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// It is the first test, because others leave pods where there was room.
func TestBankFormsFromDeploymentFiles(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	zones := map[string]bool{}
	for _, m := range c.members(t, 3) {
		zones[m.Zone] = true
		if m.Version != "1" || m.Status != "up" || !strings.HasPrefix(m.ID, "bank-") {
			t.Errorf("got %+v, want it up, with the revision of the rollout as its version, and named after its pod", m)
		}
	}
	if len(zones) != 3 || zones[""] {
		t.Errorf("got zones %v, want one node in each of three", zones)
	}
}

func TestServerAcceptsAllManifests(t *testing.T) {
	c := setUp(t)
	const root = "../../../../deploy/kubernetes"
	for _, dir := range []string{root, root + "/ingress", root + "/monitoring"} {
		if strings.HasSuffix(dir, "monitoring") { // whose kind the Prometheus operator adds
			c.kubectl(t, "apply", "--server-side", "-f", filepath.Join(c.plane.bin, "monitoring.coreos.com_servicemonitors.yaml"))
			waittest.Nil(t, "the kind ServiceMonitor", func() error {
				_, err := c.plane.Kubectl(t.Context(), "get", "servicemonitors", "-A")
				return err
			})
		}
		out := c.kubectl(t, "apply", "--dry-run=server", "-k", dir)
		t.Log(out)
		if strings.Contains(out, "Warning") {
			t.Errorf("%s: the server warns: %s", dir, out)
		}
	}
}

func TestRoleAllowsOnlyRequestsOfPods(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	asked, err := c.plane.Asked("bank:bank")
	if err != nil {
		t.Fatal(err)
	}

	want := []string{"get pods", "get replicasets", "list pods"}
	if got := slices.Sorted(maps.Keys(asked)); !slices.Equal(got, want) {
		t.Errorf("pods have asked for %v, want %v", got, want)
	}
	rights := func(account string) string {
		return c.kubectl(t, "auth", "can-i", "--list", "--no-headers", "--as=system:serviceaccount:bank:"+account, "-n", "bank")
	}
	everybody := rights("default")
	var may []string
	for line := range strings.Lines(rights("bank")) {
		line = strings.Join(strings.Fields(line), " ") // such as: replicasets.apps [] [] [get]
		if strings.Contains(strings.Join(strings.Fields(everybody), " "), line) {
			continue
		}
		resource, _, _ := strings.Cut(line, " ")
		resource, _, _ = strings.Cut(resource, ".")
		for verb := range strings.FieldsSeq(line[strings.LastIndex(line, "[")+1 : len(line)-1]) {
			may = append(may, verb+" "+resource)
		}
	}

	slices.Sort(may)
	if !slices.Equal(may, want) {
		t.Errorf("the role allows %v, want %v", may, want)
	}
}

func TestDiscoveryFollowsThePods(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	d, err := kubernetes.New(kubernetes.Config{Selector: "app.kubernetes.io/name=bank", Port: "management", PollingInterval: 1, ServiceAccount: c.inPod(t)})
	if err != nil {
		t.Fatal(err)
	}

	waittest.Nil(t, "the addresses of the pods", func() error {
		targets, err := d.Discover(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got, want []string
		for _, target := range targets {
			got = append(got, target.Addr(0))
		}

		for _, p := range c.Pods() {
			want = append(want, p.Place.Addr.String()+":9002")
		}
		slices.Sort(got)
		if len(want) != 3 || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// nodeOf returns the id of the node that runs in a pod.
func (c *cluster) nodeOf(t *testing.T, p Pod) nodes.NodeID {
	t.Helper()
	for _, m := range c.members(t, 3) {
		if strings.HasPrefix(m.ID, p.Name+".") {
			return nodes.NodeID(m.ID)
		}
	}
	t.Fatalf("%s has no node", p.Name)
	return ""
}

func TestOnlyTerminatedContainerIsEvidence(t *testing.T) {
	c := setUp(t)
	c.rolledOut(t, 3)
	evidence, err := kubepod.NewEvidence(kubepod.Pod{ServiceAccount: c.inPod(t)}, nil)
	if err != nil {
		t.Fatal(err)
	}

	proved := func(id nodes.NodeID) bool {
		t.Helper()
		got, err := evidence.Stopped(t.Context(), []nodes.Node{{ID: id}})
		if err != nil {
			t.Fatal(err)
		}
		return len(got) == 1 && got[0] == id
	}
	killed := c.Pods()[0]
	id := c.nodeOf(t, killed)
	if proved(id) {
		t.Error("a node that runs: got proof of its end")
	}
	if err := c.Kill(t.Context(), killed.Name); err != nil {
		t.Fatal(err)
	}

	waittest.Nil(t, "proof of the end of a node that was killed", func() error {
		if !proved(id) {
			return fmt.Errorf("none for %s", id)
		}
		return nil
	})
	c.rolledOut(t, 3)

	// A machine is lost: its kubelet is silent, the control plane gives its pod up, and a
	// human deletes it by force. All that time its process runs.
	lost := c.Pods()[0]
	id = c.nodeOf(t, lost)
	c.Silence(lost.Machine, true)
	if err := c.Vanish(t.Context(), lost.Name); err != nil {
		t.Fatal(err)
	}

	for _, step := range [][]string{
		{"patch", "pod", lost.Name, "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed","reason":"NodeLost"}}`},
		{"delete", "pod", lost.Name, "--force", "--grace-period=0"},
	} {
		c.kubectl(t, append([]string{"-n", "bank"}, step...)...)
		if proved(id) {
			t.Errorf("after kubectl %v: got proof of the end of a node that runs", step)
		}
	}

	if lost.Process.Ended() {
		t.Error("the process has ended, so the test shows nothing")
	}
	if err := c.Return(t.Context(), lost.Name); err != nil {
		t.Fatal(err)
	}

	c.Silence(lost.Machine, false)
	c.rolledOut(t, 3)
	c.members(t, 3)
}
