package faulttest

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// troubleFor is how long a Provider withholds the result of a request.
const troubleFor = 3 * time.Second

// A Trouble is a response that does not show whether a provider has acted.
type Trouble struct {
	Name   string
	Status int
	Body   string
}

// Troubles returns the responses that can follow a payment.
func Troubles() []Trouble {
	return []Trouble{
		{"gateway timeout", http.StatusGatewayTimeout, ""},
		{"in progress", http.StatusConflict, "this key is in use"},
		{"expired key", http.StatusUnauthorized, "the API key has expired"},
		{"throttled", http.StatusTooManyRequests, ""},
		{"redirect", http.StatusSeeOther, ""},
		{"malformed", http.StatusOK, "<html>"},
		{"oversized", http.StatusOK, strings.Repeat(" ", 1<<20+1)},
	}
}

// A Provider acts once for each idempotency key, and loses its first response. It responds to retries with Trouble
// for a few seconds, and then with the body Success. Pass it to holdfasttest.Cluster.Serve.
type Provider struct {
	Trouble Trouble
	Success string

	accepted sync.Map // an acceptance for each idempotency key
}

type acceptance struct {
	path string
	at   time.Time
}

// ServeHTTP implements http.Handler.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	stored, repeated := p.accepted.LoadOrStore(r.Header.Get("Idempotency-Key"), acceptance{r.URL.Path, time.Now()})
	if !repeated {
		panic(http.ErrAbortHandler)
	}

	status, body := http.StatusOK, p.Success
	if first, _ := stored.(acceptance); time.Since(first.at) < troubleFor {
		status, body = p.Trouble.Status, p.Trouble.Body
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body) // the client reports a failure
}

// Count returns how often the provider has acted on requests for a path.
func (p *Provider) Count(path string) (n int) {
	for _, stored := range p.accepted.Range {
		if a, _ := stored.(acceptance); a.path == path {
			n++
		}
	}
	return n
}
