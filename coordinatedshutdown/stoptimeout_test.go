package coordinatedshutdown

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
)

func TestMetadataIsReadWithoutProxy(t *testing.T) {
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"LaunchType":"FARGATE"}`)
	}))
	defer metadata.Close()
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()

	// HTTP_PROXY exempts loopback addresses, so the test applies its effect to the default transport.
	original := http.DefaultTransport
	defer func() { http.DefaultTransport = original }()
	http.DefaultTransport = &http.Transport{Proxy: func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }}

	if got, err := fetchLaunchType(t.Context(), metadata.URL); got != "FARGATE" || err != nil {
		t.Errorf("got %q, %v; want FARGATE", got, err)
	}
}
