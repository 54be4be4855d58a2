package ecstask

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

const (
	taskID  = "158d1c8083dd49d6b527399fd6414f5c"
	ownDoc  = `{"DockerId":"ea32192c8553fbff06c9340478a2ff089b2bb5646fb718b4ee206641c9086d66","Name":"bank","Limits":{"CPU":2,"Memory":0},"Networks":[{"NetworkMode":"awsvpc","IPv4Addresses":["10.0.1.169"],"IPv6Addresses":["2001:db8::1"]}]}`
	taskDoc = `{"Cluster":"arn:aws:ecs:ap-northeast-1:111122223333:cluster/production","TaskARN":"arn:aws:ecs:ap-northeast-1:111122223333:task/production/` + taskID + `",
		"Family":"bank","Revision":"26","AvailabilityZone":"ap-northeast-1a","ServiceName":"bank-service","LaunchType":"FARGATE","Limits":{"CPU":0.25,"Memory":512},
		"Containers":[{"DockerId":"1","Name":"sidecar","Networks":[{"NetworkMode":"awsvpc","IPv4Addresses":["10.9.9.9"]}]},
			{"DockerId":"ea32192c8553fbff06c9340478a2ff089b2bb5646fb718b4ee206641c9086d66","Name":"bank","Networks":[{"NetworkMode":"awsvpc","IPv4Addresses":["10.0.1.169"]}]}]}`
)

// agent serves the metadata of a container.
func agent(t *testing.T, own, all func(w http.ResponseWriter)) {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v4/abc", func(w http.ResponseWriter, _ *http.Request) { own(w) })
	mux.HandleFunc("GET /v4/abc/task", func(w http.ResponseWriter, _ *http.Request) { all(w) })
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	t.Setenv("ECS_CONTAINER_METADATA_URI_V4", s.URL+"/v4/abc")
}

func text(s string) func(w http.ResponseWriter) {
	return func(w http.ResponseWriter) { _, _ = io.WriteString(w, s) }
}

func TestReadTaskFromMetadata(t *testing.T) {
	agent(t, text(ownDoc), text(taskDoc))
	got, err := Read(t.Context())
	want := Task{
		ARN: "arn:aws:ecs:ap-northeast-1:111122223333:task/production/" + taskID, ID: taskID,
		Cluster: "arn:aws:ecs:ap-northeast-1:111122223333:cluster/production", Service: "bank-service", Family: "bank", Revision: "26",
		Zone: "ap-northeast-1a", Container: "bank", IPv4: netip.MustParseAddr("10.0.1.169"), IPv6: netip.MustParseAddr("2001:db8::1"), NetworkMode: "awsvpc", Memory: 512 << 20,
	}
	if err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestOwnAddressWithSidecars(t *testing.T) {
	withoutNetworks := `{"DockerId":"ea32192c8553fbff06c9340478a2ff089b2bb5646fb718b4ee206641c9086d66","Name":"bank"}`
	agent(t, text(withoutNetworks), text(taskDoc))
	got, err := Read(t.Context())
	if err != nil || got.IPv4 != netip.MustParseAddr("10.0.1.169") {
		t.Errorf("got %v, %v, want the address of the container with this DockerId", got.IPv4, err)
	}
}

func TestLateMetadataEndpointIsRetried(t *testing.T) {
	slowtest.Skip(t)
	tries := 0
	agent(t, func(w http.ResponseWriter) {
		tries++
		if tries < 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		text(ownDoc)(w)
	}, text(taskDoc))
	if got, err := Read(t.Context()); err != nil || got.ID != taskID || tries != 3 {
		t.Errorf("got %v, %v after %d tries, want the task after 3", got.ID, err, tries)
	}
}

func TestMissingMetadataExplainsError(t *testing.T) {
	t.Setenv("ECS_CONTAINER_METADATA_URI_V4", "")
	if _, err := Read(t.Context()); !errors.Is(err, ErrNotECS) {
		t.Errorf("got %v, want ErrNotECS", err)
	}
	t.Setenv("ECS_CONTAINER_METADATA_URI_V4", "nonsense")
	if _, err := Read(t.Context()); err == nil || !strings.Contains(err.Error(), "not a URL") {
		t.Errorf("got %v, want it to name the variable", err)
	}
	agent(t, text("{}"), text(`{"TaskARN":"x"}`))
	if _, err := read(t.Context(), os.Getenv("ECS_CONTAINER_METADATA_URI_V4")); err == nil || !strings.Contains(err.Error(), "not a task id") {
		t.Errorf("got %v, want it to name the ARN", err)
	}
}

func FuzzMetadata(f *testing.F) {
	f.Add([]byte(ownDoc), []byte(taskDoc))
	f.Add([]byte(`{"Networks":[{"IPv4Addresses":["x"]}]}`), []byte(`{"TaskARN":"/"}`))
	f.Fuzz(func(t *testing.T, own, all []byte) {
		var c container
		var doc task
		if decode(own, &c) != nil || decode(all, &doc) != nil {
			return
		}
		got, err := buildTask(c, doc)
		if err != nil {
			return
		}
		if id, ok := platform.TaskID(got.NodeID("1")); !ok || id != got.ID {
			t.Errorf("task %q: its node id names %q, %v", got.ID, id, ok)
		}
	})
}
