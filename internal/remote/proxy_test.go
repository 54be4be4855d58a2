package remote_test

import (
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

// Like nginx, the proxy resets a stream whose request body exceeds a limit.
func TestResetByProxyReportsBodyLimit(t *testing.T) {
	a := start(t, remote.Config{Self: member.Node{ID: "a"}, GRPC: true}, nil)
	b := start(t, remote.Config{Self: member.Node{ID: "b"}}, echo)
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	upstream := &http.Transport{Protocols: &protocols}
	defer upstream.CloseIdleConnections()

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.Self().Addr})
	forward.Transport, forward.ErrorLog = upstream, log.New(io.Discard, "", 0)
	proxy := httptest.NewUnstartedServer(http.MaxBytesHandler(forward, 10_000))
	proxy.Config.Protocols = &protocols
	proxy.Start()
	defer proxy.Close()
	defer a.Forget("b")

	to := member.Node{ID: "b", Addr: proxy.Listener.Addr().String()}
	if _, err := a.Ask(within(t), to, "echo", nil); err != nil {
		t.Fatal(err)
	}
	_, err := a.Ask(within(t), to, "echo", make([]byte, 20_000))
	if lost, ok := errors.AsType[*remote.Error](err); !ok || lost.Code != remote.CodeLaneLost || !strings.Contains(lost.Text, "client_max_body_size 0") {
		t.Errorf("got %v, want a lost lane and the name of the setting", err)
	}
}
