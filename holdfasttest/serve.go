package holdfasttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"time"
)

// serviceLatency keeps a caller that retries without a backoff from stopping virtual time.
const serviceLatency = time.Millisecond

// Serve simulates an external service for the rest of the run. When api.Post sends a request to
// host, with any scheme and port, handler serves it in virtual time. host is a name such as
// "provider.test", or a URL. Calling Serve again for the same host replaces the handler.
//
// Injected faults do not affect the service. To simulate a lost response, the handler can panic
// with [http.ErrAbortHandler]. Any other panic fails the test.
//
// Serve applies if api.Post receives the context of a Step, an entity or another function for which
// holdfast.NodeOf returns a node. Other requests use [http.DefaultTransport], and the test's log lists
// the hosts that such functions contact in that way.
//
// The nodes are already running when the test function is called. If they resume the work in a stored
// journal, use [Env.Serve] instead.
func (c *Cluster) Serve(host string, handler http.Handler) {
	c.Helper()
	if err := c.services.register(host, handler); err != nil {
		c.Fatalf("holdfasttest: %v", err)
	}
}

// Serve is like [Cluster.Serve], but registers the service before the nodes start. Call it in
// [Config.Setup]. Invalid arguments fail the test when Setup returns.
func (e *Env) Serve(host string, handler http.Handler) {
	e.serveErr = errors.Join(e.serveErr, e.ensureServices().register(host, handler))
}

func (e *Env) ensureServices() *services {
	if e.services == nil {
		e.services = &services{handlers: map[string]http.Handler{}}
	}
	return e.services
}

// services is the transport with which the nodes of a run call external services.
type services struct {
	// guard calls a handler, and fails the run if it panics.
	guard func(who string, f func())
	// log writes a line to the test's log and to the run's history.
	log     func(text string)
	running sync.WaitGroup
	// outside has the hosts without a handler that have been logged.
	outside sync.Map

	mu       sync.Mutex
	handlers map[string]http.Handler // by host name
}

func (s *services) register(host string, handler http.Handler) error {
	address := host
	if !strings.Contains(address, "://") {
		address = "//" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || handler == nil {
		return fmt.Errorf("Serve requires a host name and a handler; got %q and %T", host, handler)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.handlers[strings.ToLower(u.Hostname())] = handler
	return nil
}

// RoundTrip implements http.RoundTripper.
func (s *services) RoundTrip(r *http.Request) (*http.Response, error) {
	host := strings.ToLower(r.URL.Hostname())
	s.mu.Lock()
	handler := s.handlers[host]
	s.mu.Unlock()
	if handler == nil {
		if _, logged := s.outside.LoadOrStore(host, true); !logged && host != "" {
			s.log("a node contacts " + host + " outside the simulation; to simulate that service, call Env.Serve in Config.Setup")
		}
		return http.DefaultTransport.RoundTrip(r)
	}

	time.Sleep(serviceLatency)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	// Like a real service, the handler sees the cancellation of the request, but not the caller's values.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	request := r.Clone(ctx) //nolint:contextcheck // see above
	request.RequestURI = r.URL.RequestURI()
	response := make(chan *http.Response, 1)
	s.running.Go(func() {
		defer close(response)
		s.guard("the service "+r.URL.Host, func() { response <- recordResponse(handler, request) }) //nolint:bodyclose // the caller closes it
	})
	select {
	case resp := <-response:
		if resp == nil {
			return nil, fmt.Errorf("the service has closed the connection: %w", io.ErrUnexpectedEOF)
		}
		return resp, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// recordResponse returns the response of a handler, or nil if the handler has aborted it.
func recordResponse(handler http.Handler, r *http.Request) *http.Response {
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // net/http compares it in the same way
			panic(v) // Cluster.runRecovering reports it
		}
	}()
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w.Result()
}
