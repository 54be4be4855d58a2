package api

import (
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/failures"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
)

// recordOutcome records a handled message, or the server error that closes the socket, for the node's list of problems.
func (c *socketConn) recordOutcome(err error) {
	tracker, op, path := services.Of(c.m.node).Failures, failures.Operation{Route: c.route}, c.request.URL.Path
	if err == nil {
		tracker.Succeeded(op, path)
		return
	}
	text := err.Error()
	panicked := strings.Contains(text, "api: panic: ")
	tracker.Failed(op, failures.Failure{ID: path, Text: text, Severe: panicked, Panic: panicked})
}
