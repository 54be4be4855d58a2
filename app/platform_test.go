package app

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/remote"
)

// onMetadata serves the metadata of a task with an address.
func onMetadata(t *testing.T, network string) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/task") {
			_, _ = io.WriteString(w, `{"TaskARN":"arn:aws:ecs:eu-west-1:1:task/production/158d1c8083dd49d6b527399fd6414f5c","Revision":"26","AvailabilityZone":"eu-west-1b"}`)
			return
		}
		_, _ = io.WriteString(w, `{"DockerId":"1","Name":"bank","Networks":[`+network+`]}`)
	}))
	t.Cleanup(s.Close)
	t.Setenv("ECS_CONTAINER_METADATA_URI_V4", s.URL)
}

func TestECSTaskSetsAddressAndVersion(t *testing.T) {
	tests := []struct {
		name, network, args                 string
		advertise, version, management, err string
	}{
		{"IPv4", `{"NetworkMode":"awsvpc","IPv4Addresses":["10.0.1.9"]}`, "", "10.0.1.9", "26", "0.0.0.0", ""},
		{"IPv6 only", `{"NetworkMode":"awsvpc","IPv6Addresses":["fd00::9"]}`, "", "fd00::9", "26", "::", ""},
		{"configured", `{"NetworkMode":"awsvpc","IPv4Addresses":["10.0.1.9"]}`, "--advertise=10.9.9.9 --app-version=3.1", "10.9.9.9", "3.1", "0.0.0.0", ""},
		{"bridge", `{"NetworkMode":"bridge","IPv4Addresses":["172.17.0.2"]}`, "", "", "", "", "use awsvpc"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onMetadata(t, tt.network)
			got, err := configured(t, testProgram(), tt.args)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Errorf("got %v, want %q in it", err, tt.err)
				}
				return
			}
			if err != nil || got.Task == nil || got.Host != tt.advertise || got.AppVersion != tt.version || got.BindHost != tt.management {
				t.Errorf("got %q, %q, %q, %v, want %q, %q, %q", got.Host, got.AppVersion, got.BindHost, err, tt.advertise, tt.version, tt.management)
			}
		})
	}
}

func TestNodeAdvertisesItsOnlyAddress(t *testing.T) {
	got, err := configured(t, testProgram(), "--cluster-addr 127.0.0.2:25520 --management-addr 127.0.0.2:9002")
	if err != nil || got.Host != "127.0.0.2" {
		t.Errorf("got %q, %v; want 127.0.0.2", got.Host, err)
	}
}

func TestNoTaskOutsideECS(t *testing.T) {
	t.Setenv("ECS_CONTAINER_METADATA_URI_V4", "")
	if got, err := configured(t, testProgram(), ""); err != nil || got.Task != nil || got.Host != remote.DefaultHost("") {
		t.Errorf("got %v, %v, %v, want this machine's address and no task", got.Host, got.Task, err)
	}
}

func TestUnreadablePodOnlyWarns(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	t.Setenv("KUBERNETES_SERVICE_PORT", "1") // nothing listens there
	var log bytes.Buffer
	f, cfg := &nodeFlags{Advertise: "10.9.9.9"}, &holdfast.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	f.detectPod(t.Context(), cfg)
	if cfg.Pod != nil || f.Advertise != "10.9.9.9" || f.Refusals != "distrust" || !strings.Contains(log.String(), "the pod is unknown") {
		t.Errorf("got %v, %v, %q, want the same address, distrust and a warning:\n%s", f.Advertise, cfg.Pod, f.Refusals, &log)
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	log.Reset()
	f.detectPod(t.Context(), cfg)
	if cfg.Pod != nil || log.Len() > 0 {
		t.Errorf("outside Kubernetes: got %v and log %q, want nothing", cfg.Pod, &log)
	}
}
