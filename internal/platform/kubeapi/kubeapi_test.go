package kubeapi_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/kubetest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/platform/kubeapi"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// recorded answers as a real API server did.
func recorded(t *testing.T, w http.ResponseWriter, code int, name string) {
	t.Helper()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(kubetest.Answer(t, name))
}

func inPod(t *testing.T, h http.HandlerFunc) *kubeapi.Client {
	t.Helper()
	c, err := kubeapi.New(kubetest.InPod(t, h), nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestListFollowsPagination(t *testing.T) {
	var asked []string
	c := inPod(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.URL.Path+" "+r.URL.Query().Get("labelSelector"))
		if r.URL.Query().Get("continue") == "" {
			recorded(t, w, http.StatusOK, "page-1")
			return
		}
		recorded(t, w, http.StatusOK, "page-2")
	})
	pods, more, err := c.Pods(t.Context(), "bank", "app.kubernetes.io/name=bank", 1000)
	if err != nil || more || len(pods) != 3 || len(asked) != 2 || asked[1] != "/api/v1/namespaces/bank/pods app.kubernetes.io/name=bank" {
		t.Errorf("got %d pods, more %v, %v by %q, want 3 by two requests", len(pods), more, err, asked)
	}

	pods, more, err = c.Pods(t.Context(), "bank", "app.kubernetes.io/name=bank", 1)
	if err != nil || !more || len(pods) != 1 || len(asked) != 3 {
		t.Errorf("at most one: got %d pods, more %v, %v by %d requests, want 1 by one more", len(pods), more, err, len(asked)-2)
	}
}

// The server must drop terminated pods, or they would count toward the limit. That includes the request after an expired page.
func TestListOmitsTerminatedPods(t *testing.T) {
	c := inPod(t, func(w http.ResponseWriter, r *http.Request) {
		switch q := r.URL.Query(); {
		case q.Get("fieldSelector") != "status.phase!=Failed,status.phase!=Succeeded":
			_, _ = w.Write([]byte(`{"items": [` + strings.Repeat(`{"status": {"phase": "Failed"}},`, 1200) + `{}]}`))
		case q.Has("limit"):
			recorded(t, w, http.StatusGone, "expired")
		default:
			recorded(t, w, http.StatusOK, "all")
		}
	})
	if pods, more, err := c.Pods(t.Context(), "bank", "app.kubernetes.io/name=bank", 1000); err != nil || more || len(pods) != 3 {
		t.Errorf("got %d pods, more %v, %v; want the 3 running ones", len(pods), more, err)
	}
}

func TestExpiredListIsReadAgain(t *testing.T) {
	var asked int
	c := inPod(t, func(w http.ResponseWriter, r *http.Request) {
		asked++
		switch q := r.URL.Query(); {
		case q.Get("continue") != "":
			recorded(t, w, http.StatusGone, "expired")
		case q.Get("limit") != "":
			recorded(t, w, http.StatusOK, "page-1")
		default:
			recorded(t, w, http.StatusOK, "all")
		}
	})
	if pods, _, err := c.Pods(t.Context(), "bank", "app.kubernetes.io/name=bank", 1000); err != nil || len(pods) != 3 || asked != 3 {
		t.Errorf("got %d pods, %v by %d requests, want 3 by 3", len(pods), err, asked)
	}

	always := inPod(t, func(w http.ResponseWriter, _ *http.Request) { recorded(t, w, http.StatusGone, "expired") })
	if _, _, err := always.Pods(t.Context(), "bank", "a=b", 1000); err == nil || !strings.Contains(err.Error(), "list pods") {
		t.Errorf("a server that always says so: got %v, want an error", err)
	}
}

func TestRefusalsNameTheRemedy(t *testing.T) {
	for _, tt := range []struct {
		code       int
		file, want string
	}{
		{http.StatusForbidden, "forbidden", `add this rule to a Role in namespace bank that is bound to the pod's service account: {apiGroups: [""], resources: ["pods"], verbs: ["list"]}`},
		{http.StatusUnauthorized, "unauthorized", "replace the pod"},
	} {
		c := inPod(t, func(w http.ResponseWriter, _ *http.Request) { recorded(t, w, tt.code, tt.file) })
		_, _, err := c.Pods(t.Context(), "bank", "a=b", 1000)
		if err == nil || !strings.Contains(err.Error(), tt.want) || !kubeapi.Final(err) {
			t.Errorf("%d: got %v, want %q in it", tt.code, err, tt.want)
		}
	}

	c := inPod(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	if _, _, err := c.Pods(t.Context(), "bank", "a=b", 1000); err == nil || kubeapi.Final(err) {
		t.Errorf("a broken connection: got %v, want an error that may pass", err)
	}
	if _, err := kubeapi.New(t.TempDir(), nil); err == nil || !strings.Contains(err.Error(), "automountServiceAccountToken") {
		t.Errorf("no token: got %v, want it to say how a pod gets one", err)
	}

	dir := kubetest.InPod(t, http.NotFoundHandler())
	authority, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}

	wrong, _ := certtest.New(t, "another").Issue(t, "cluster")
	kubetest.Write(t, dir, "ca.crt", string(wrong))
	if c, err = kubeapi.New(dir, nil); err != nil || bytes.Equal(wrong, authority) {
		t.Fatal(err)
	}
	if _, _, err := c.Pods(t.Context(), "bank", "a=b", 1000); err == nil || !strings.Contains(err.Error(), "does ca.crt of the service account belong to this cluster?") {
		t.Errorf("another authority: got %v, want it named", err)
	}
}

func TestBusyServerIsNotAbandoned(t *testing.T) {
	var asked int
	c := inPod(t, func(w http.ResponseWriter, _ *http.Request) {
		asked++
		w.Header().Set("Retry-After", "60")
		http.Error(w, "Too many requests, please try again later.", http.StatusTooManyRequests)
	})
	for range 3 {
		if _, _, err := c.Pods(t.Context(), "bank", "a=b", 1000); err == nil || !strings.Contains(err.Error(), "more slowly") || kubeapi.Final(err) {
			t.Errorf("got %v, want it to say that the server is busy", err)
		}
	}
	if asked != 1 {
		t.Errorf("got %d requests within the pause that the server asks for, want 1", asked)
	}
}

func TestRotatedTokenIsUsed(t *testing.T) {
	slowtest.Skip(t)
	seen := make(chan string, 1000)
	var log bytes.Buffer
	dir := kubetest.InPod(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Header.Get("Authorization")
		recorded(t, w, http.StatusOK, "all")
	}))
	c, err := kubeapi.New(dir, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}

	ask := func() string {
		if _, _, err := c.Pods(t.Context(), "bank", "a=b", 1000); err != nil {
			t.Fatal(err)
		}
		return <-seen
	}
	if got := ask(); got != "Bearer "+kubetest.Token {
		t.Errorf("got %q, want the pod's token", got)
	}

	kubetest.Write(t, dir, "token", "second-token\n")
	late, tick := time.After(waittest.Limit(t)), time.NewTicker(50*time.Millisecond)
	defer tick.Stop()
	for ask() != "Bearer second-token" {
		select {
		case <-tick.C:
		case <-late:
			t.Fatal("the new token is not used")
		}
	}

	if strings.Contains(log.String(), "-token\"") {
		t.Errorf("the log has a token:\n%s", &log)
	}
}

func TestErrorOutsideKubernetes(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	if _, err := kubeapi.New("", nil); !errors.Is(err, kubeapi.ErrNotKubernetes) {
		t.Errorf("got %v, want ErrNotKubernetes", err)
	}
}
