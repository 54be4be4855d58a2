package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/ecstask"
)

type machine struct {
	mu    sync.Mutex
	until time.Time
	told  chan time.Time
	fails error
}

func (m *machine) Describe() Task {
	return Task{
		Region: "us-east-1", Account: "123456789012", Cluster: "bank-Cluster", Service: "bank", Family: "bank", ID: strings.Repeat("0f", 16),
		Zone: "us-east-1b", Container: "bank", Image: "bank:7", Revision: 7, Addr: netip.MustParseAddr("10.77.2.9"), Gateway: netip.MustParseAddr("10.77.2.1"),
		Resolver: netip.MustParseAddr("10.77.0.2"), CPU: "512", Memory: "1024", KnownStatus: "RUNNING", DesiredStatus: "RUNNING", Health: "HEALTHY", Created: time.Now(),
	}
}

func (m *machine) Usage() (time.Duration, int64) { return time.Second, 42 }

func (m *machine) Protect(until time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fails != nil {
		return m.fails
	}
	m.until = until
	if m.told != nil {
		m.told <- until
	}
	return nil
}

func (m *machine) Protected() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.until
}

// serve serves the agent elsewhere than at its address.
func serve(t *testing.T, m *machine) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(Handler(m))
	t.Cleanup(s.Close)
	for k, v := range m.Describe().Environment() {
		t.Setenv(k, strings.Replace(v, "http://169.254.170.2", s.URL, 1))
	}
	return s
}

func TestNodeReadsItsTask(t *testing.T) {
	serve(t, &machine{})
	got, err := ecstask.Read(t.Context())
	want := ecstask.Task{
		ARN: "arn:aws:ecs:us-east-1:123456789012:task/bank-Cluster/" + strings.Repeat("0f", 16), ID: strings.Repeat("0f", 16),
		Cluster: "arn:aws:ecs:us-east-1:123456789012:cluster/bank-Cluster", Service: "bank", Family: "bank", Revision: "7", Zone: "us-east-1b",
		Container: "bank", IPv4: netip.MustParseAddr("10.77.2.9"), NetworkMode: "awsvpc", Memory: 1 << 30,
	}
	if err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestNodeProtectsItsTask(t *testing.T) {
	m := &machine{told: make(chan time.Time, 4)}
	serve(t, m)
	p, err := ecstask.NewProtection(ecstask.ProtectionConfig{Wanted: func() (bool, string) { return true, "it leads" }})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	if until := <-m.told; time.Until(until) < time.Minute {
		t.Errorf("got a protection until %v, want two minutes", until)
	}

	cancel()
	if until := <-m.told; !until.IsZero() {
		t.Errorf("at its end: got a protection until %v, want none", until)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// ask reads one document.
func ask(t *testing.T, method, url, body string, status int) map[string]any {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close() //nolint:errcheck // it was only read
	var v map[string]any
	if err := json.NewDecoder(res.Body).Decode(&v); err != nil || res.StatusCode != status {
		t.Errorf("%s %s %s: got %d %v, %v, want %d", method, url, body, res.StatusCode, v, err, status)
	}
	return v
}

func TestCredentialsAndStatsAreThere(t *testing.T) {
	m := &machine{}
	s := serve(t, m)
	if got := ask(t, http.MethodGet, s.URL+m.Describe().Environment()["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"], "", 200); got["AccessKeyId"] == "" || got["Expiration"] == nil {
		t.Errorf("got %v", got)
	}
	base := s.URL + "/v4/" + m.Describe().containerID()
	if got := ask(t, http.MethodGet, base+"/stats", "", 200); got["cpu_stats"] == nil {
		t.Errorf("got %v", got)
	}
	if got := ask(t, http.MethodGet, base+"/task/stats", "", 200); got[m.Describe().containerID()] == nil {
		t.Errorf("got %v", got)
	}
}

func TestAgentRejectsInvalidRequests(t *testing.T) {
	m := &machine{}
	s := serve(t, m)
	url := s.URL + "/api/" + m.Describe().containerID() + "/task-protection/v1/state"
	for _, body := range []string{`{}`, `nonsense`, `{"ProtectionEnabled":true,"ExpiresInMinutes":0}`, `{"ProtectionEnabled":true,"ExpiresInMinutes":2881}`} {
		if got := ask(t, http.MethodPut, url, body, 400); got["error"] == nil {
			t.Errorf("%s: got %v, want an error", body, got)
		}
	}

	ask(t, http.MethodPut, url, `{"ProtectionEnabled":true}`, 200)
	if got := m.Protected(); time.Until(got) < 119*time.Minute {
		t.Errorf("got a protection until %v, want the two hours of the default", got)
	}
	if got := ask(t, http.MethodGet, url, "", 200); got["protection"] == nil {
		t.Errorf("got %v", got)
	}

	m.fails = errors.New("blocked")
	if got := ask(t, http.MethodPut, url, `{"ProtectionEnabled":false}`, 200); got["failure"] == nil {
		t.Errorf("got %v, want the platform's refusal with status 200", got)
	}
}
