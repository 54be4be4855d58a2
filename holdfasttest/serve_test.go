package holdfasttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestServe(t *testing.T) {
	charges := workflow.New("charge", func(ctx context.Context, w *workflow.Run, cents int) (string, error) {
		return workflow.Step(ctx, w, "charge", func(ctx context.Context) (string, error) {
			return api.Post[string](ctx, "https://provider.test/charges", sharding.Key(ctx), cents)
		})
	})
	Run(t, Config{Runs: 1, Entities: []sharding.Entity{charges}}, func(c *Cluster) {
		var requests atomic.Int32
		c.Serve("provider.test", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1) == 1 {
				panic(http.ErrAbortHandler) // the first response is lost
			}
			cents, _ := io.ReadAll(r.Body)
			_, _ = fmt.Fprintf(w, `"paid %s"`, cents)
		}))
		receipt, err := charges.Run(c.Context(), c, "order-1", 250)
		if receipt != "paid 250" || err != nil || requests.Load() != 2 {
			c.Errorf("got %q, %v after %d requests, want a receipt after 2", receipt, err, requests.Load())
		}
	})
}

// posters returns an entity type whose method posts to a URL and returns the error's text.
func posters() (Config, sharding.Method[string, string]) {
	typ := sharding.NewType[struct{}]("poster")
	post := sharding.HandleContext(typ, "post", func(ctx context.Context, _ string, _ *struct{}, url string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := api.Post[struct{}](ctx, url, "", nil)
		return fmt.Sprint(err), nil
	})
	return Config{Nodes: 1, Runs: 1, Entities: []sharding.Entity{typ}}, post
}

func TestServeSlowHandler(t *testing.T) {
	cfg, post := posters()
	Run(t, cfg, func(c *Cluster) {
		c.Serve("http://Provider.test:8080/", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Hour) }))
		if got, err := post.Ask(c.Context(), c, "a", "https://provider.test"); err != nil || !strings.Contains(got, "deadline exceeded") {
			c.Errorf("got %q, %v, want the caller's timeout", got, err)
		}
	})
}

func TestServePanicFailsTest(t *testing.T) {
	cfg, post := posters()
	failure := runOnce(t, cfg.withDefaults(), 1, func(c *Cluster) {
		c.Serve("provider.test", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("broken mock") }))
		_, _ = post.Ask(c.Context(), c, "a", "https://provider.test")
	})
	if want := "the service provider.test panicked: broken mock"; !strings.Contains(failure, want) {
		t.Errorf("got the failure %q, want %q", failure, want)
	}
}

type failingTransport struct{}

func (failingTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.New("replaced transport")
}

// Tests that replace http.DefaultTransport keep working.
func TestServeOtherHosts(t *testing.T) {
	defer func(original http.RoundTripper) { http.DefaultTransport = original }(http.DefaultTransport)
	http.DefaultTransport = failingTransport{}
	cfg, post := posters()
	Run(t, cfg, func(c *Cluster) {
		c.Serve("provider.test", http.NotFoundHandler())
		if got, err := post.Ask(c.Context(), c, "a", "https://other.test"); err != nil || !strings.Contains(got, "replaced transport") {
			c.Errorf("got %q, %v, want the error of http.DefaultTransport", got, err)
		}
	})
}
