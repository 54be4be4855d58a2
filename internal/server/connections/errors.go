package connections

import "errors"

// ErrDraining is returned for a new connection once Drain has been called.
var ErrDraining = errors.New("httpapi: the node is shutting down and accepts no more long-lived connections: reconnect to another node")

// Reason is the cause of a rejection.
type Reason string

// The reasons are labels of a metric.
const (
	Draining    Reason = "draining"
	Count       Reason = "count"
	Memory      Reason = "memory"
	Descriptors Reason = "descriptors"
)

// FullError is returned for a new connection if the node could not keep it.
type FullError struct {
	Reason Reason
	text   string
}

// Error implements error.
func (e *FullError) Error() string { return "httpapi: " + e.text }
