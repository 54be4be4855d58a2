package telemetry

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-go/holdfast/internal/server/httpresponse"
)

// HTTP is middleware that records metrics in m and traces in t for the requests that next
// serves. m, t or both may be nil. A request whose handler panics is recorded with status 500.
//
// If a request has a traceparent header, its span continues the client's trace. For any
// other request, the sampler of the tracer provider decides whether to start a trace.
//
// HTTP records only the attributes that OpenTelemetry's conventions require. To record
// more, wrap your handler with package otelhttp. Holdfast does not use otelhttp itself,
// because that would add two modules to every program.
func HTTP(next http.Handler, m *Metrics, t *Tracing) http.Handler {
	if m == nil && t == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		method := knownMethod(r.Method)
		sw := httpresponse.NewWriter(w)
		span := trace.Span(nil)
		if t != nil {
			var ctx context.Context
			ctx = t.wire.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
			ctx, span = t.tracer.Start(ctx, method, trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(
				attribute.String(attrMethod, method), attribute.String(attrScheme, scheme(r)), attribute.String("url.path", r.URL.Path)))
			r = r.WithContext(ctx)
		}

		returned := false
		defer func() { //nolint:contextcheck // r has it
			status, took := cmp.Or(sw.Status(), http.StatusOK), time.Since(began)
			if status == http.StatusSwitchingProtocols || strings.HasPrefix(sw.Header().Get("Content-Type"), "text/event-stream") {
				took = sw.Began().Sub(began) // a stream's total duration depends on the client, not the server
			}
			// After a panic, the server responds with 500 or cuts off the response. The exception is a handler that aborts
			// its response because the client has left, as a reverse proxy does.
			if !returned && (sw.Status() == 0 || r.Context().Err() == nil) {
				status = http.StatusInternalServerError
			}

			route := cmp.Or(sw.Route(), routeOf(r))
			if m != nil {
				m.recent.add(time.Now(), status)
				m.http.Record(r.Context(), took.Seconds(), m.answered.forKey(answered{method, scheme(r), route, status})...)
			}

			if span != nil {
				if route != "" {
					span.SetName(method + " " + route)
					span.SetAttributes(attribute.String(attrRoute, route))
				}
				span.SetAttributes(attribute.Int(attrCode, status))
				if status >= http.StatusInternalServerError {
					span.SetStatus(codes.Error, "")
				}
				span.End()
			}
		}()

		next.ServeHTTP(sw, r)
		returned = true
	})
}

// answered holds the attributes of a completed request.
type answered struct {
	method, scheme, route string
	status                int
}

func (a answered) attributes() attribute.Set {
	all := []attribute.KeyValue{attribute.String(attrMethod, a.method), attribute.Int(attrCode, a.status), attribute.String(attrScheme, a.scheme)}
	if a.route != "" {
		all = append(all, attribute.String(attrRoute, a.route))
	}
	return attribute.NewSet(all...)
}

// routeOf returns the path of the http.ServeMux pattern that matched the request, such as
// /rooms/{id}, or "" if none did. Unlike paths, patterns have low cardinality.
func routeOf(r *http.Request) string {
	if _, path, ok := strings.Cut(r.Pattern, " "); ok {
		return path
	}
	return r.Pattern
}

func scheme(r *http.Request) string {
	if r.TLS != nil {
		return "https"
	}
	return "http"
}

// knownMethod returns the method, or _OTHER if it is not standard, as OpenTelemetry requires.
func knownMethod(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodConnect, http.MethodOptions, http.MethodTrace:
		return method
	}
	return "_OTHER"
}
