package telemetry

import (
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
)

// SocketMessage records an incoming WebSocket message. A node calls it for the routes of api.Socket.
func (m *Metrics) SocketMessage(route, outcome string, took time.Duration) {
	if m != nil {
		m.message.Record(context.Background(), took.Seconds(), m.messages.forKey(message{route, outcome})...)
	}
}

// SocketClosed counts a WebSocket that has closed with a code. A node calls it for the routes of api.Socket.
func (m *Metrics) SocketClosed(route string, code int) {
	if m != nil {
		m.counts.counter(socketCloses, route+"\x00"+strconv.Itoa(code)).Add(1)
	}
}

// SocketRejected counts a long-lived connection that was not accepted. A node calls it for Node.Sockets.
func (m *Metrics) SocketRejected(route, reason string) {
	if m != nil {
		m.counts.counter(socketRejections, route+"\x00"+reason).Add(1)
	}
}

// message holds the attributes of a WebSocket message.
type message struct{ route, outcome string }

func (m message) attributes() attribute.Set {
	return attribute.NewSet(attribute.String(attrRoute, m.route), attribute.String(attrOutcome, m.outcome))
}
