package nodetest_test

import (
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/ecstask"
	"github.com/holdfast-go/holdfast/bootstrap/kubepod"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/kubetest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
)

// A node takes its name from its pod, and signs the pod's termination message.
func TestPodNodeNameAndTerminationMessage(t *testing.T) {
	account := kubetest.InPod(t, http.NotFoundHandler()) // outside of the bubble
	log := filepath.Join(t.TempDir(), "termination-log")
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		pod := kubepod.Pod{
			Name: "bank-6b9f7c5d8-x2v4q", Namespace: "bank", Revision: "26", IP: netip.MustParseAddr("127.0.0.1"), StopTimeout: 2 * time.Minute,
			ServiceAccount: account, TerminationLog: log,
		}
		node, err := holdfast.Start(l.On(within(t, time.Minute)), holdfast.Config{
			Cluster: "bank", Pod: &pod, ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: testLogger(pod.Name),
		})
		if err != nil {
			t.Fatal(err)
		}

		self, ok := node.View().Find(node.Self().ID)
		if !ok || self.Name() != pod.Name || self.AppVersion != "26" || !strings.HasPrefix(self.Addr, "127.0.0.1:") {
			t.Errorf("got member %+v, want it named, versioned and placed by its pod", self)
		}
		if text, err := os.ReadFile(log); err != nil || !strings.Contains(string(text), string(self.ID)) {
			t.Errorf("got termination message %q, %v, want the node's id", text, err)
		}
		if err := node.Shutdown(within(t, time.Minute)); err != nil {
			t.Error(err)
		}
	})
}

func TestShortPodGracePeriodIsRejected(t *testing.T) {
	_, err := holdfast.Start(t.Context(), holdfast.Config{Cluster: "bank", Pod: &kubepod.Pod{Name: "bank-0", StopTimeout: 30 * time.Second}})
	if err == nil || !strings.Contains(err.Error(), "terminationGracePeriodSeconds: 115") || holdfast.ExitCode(err) != coordinatedshutdown.Incompatible.ExitCode() {
		t.Errorf("got %v, want the time that the pod needs", err)
	}
	both := holdfast.Config{Cluster: "bank", Pod: &kubepod.Pod{Name: "bank-0"}, Task: &ecstask.Task{NetworkMode: "awsvpc", IPv4: netip.MustParseAddr("127.0.0.1")}}
	if err := both.Validate(); err == nil || !strings.Contains(err.Error(), "Task and Pod are both set") {
		t.Errorf("got %v, want one of them refused", err)
	}
}
