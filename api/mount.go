package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/go-chi/chi/v5"
)

// prefixOf returns the part of the path that was removed before the request reached the Mux, for
// example by http.StripPrefix.
func prefixOf(r *http.Request) string {
	original, _, _ := strings.Cut(r.RequestURI, "?")
	prefix, ok := strings.CutSuffix(original, r.URL.EscapedPath())
	if !ok || !strings.HasPrefix(prefix, "/") || strings.HasPrefix(prefix, "//") || strings.Contains(prefix, `\`) {
		return ""
	}
	return prefix
}

// routeOf returns the route of a request for metrics and traces. Only chi knows the pattern of a
// prefix. The prefix itself may contain wildcards' values, so it must not become a label.
func routeOf(r *http.Request) string {
	route := r.Pattern
	if _, path, ok := strings.Cut(route, " "); ok {
		route = strings.TrimSpace(path)
	}
	if outer := chi.RouteContext(r.Context()); outer != nil && prefixOf(r) != "" {
		return strings.TrimSuffix(outer.RoutePattern(), "/*") + route
	}
	return route
}

// retainValues returns the values of a request's context for a stream, which can outlive its handler. chi
// reuses its routing context for another request as soon as the handler returns, so that is copied.
func retainValues(ctx context.Context) context.Context {
	ctx = context.WithoutCancel(ctx)
	pooled := chi.RouteContext(ctx)
	if pooled == nil {
		return ctx
	}
	return context.WithValue(ctx, chi.RouteCtxKey, &chi.Context{
		Routes: pooled.Routes, RoutePath: pooled.RoutePath, RouteMethod: pooled.RouteMethod, RoutePatterns: slices.Clone(pooled.RoutePatterns),
		URLParams: chi.RouteParams{Keys: slices.Clone(pooled.URLParams.Keys), Values: slices.Clone(pooled.URLParams.Values)},
	})
}
