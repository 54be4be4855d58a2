package main

import (
	"context"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const subprotocol = "chargers.v1"

// Report is a message from a device. It has one of Reading, Ack, Start and Stop.
type Report struct {
	// ID is required for Start and Stop. The device repeats such a report until it gets a Notice with the ID.
	ID      string   `json:",omitempty"`
	Reading *Reading `json:",omitempty"`
	Ack     int      `json:",omitempty"`
	Start   *Started `json:",omitempty"`
	Stop    *Stopped `json:",omitempty"`
}

// Notice is a message to a device: a command, or the result of a report.
type Notice struct {
	Command *Command `json:",omitempty"`
	ID      string   `json:",omitempty"`
	Error   string   `json:",omitempty"`
}

var (
	errReplaced = sharding.Reject("replaced")
	errReport   = sharding.Reject("incomplete-report")

	// outbox offers one command at a time, and only to the latest connection.
	outbox = persistence.Query(chargers, "outbox", func(c Charger, conn int) ([]api.Numbered[Notice], error) {
		if conn != c.Conn {
			return nil, errReplaced
		}
		if len(c.Pending) == 0 {
			return nil, nil
		}
		return []api.Numbered[Notice]{{N: c.Pending[0].N, Message: Notice{Command: &c.Pending[0]}}}, nil
	})

	deviceSocket = api.SocketConfig[int, Report, Notice]{
		Subprotocols: []string{subprotocol},
		Open: func(ctx context.Context, r sharding.Router, id string, _ api.Handshake) (int, error) {
			c, err := connect.Ask(ctx, r, id, Connected{})
			return c.Conn, err
		},
		Send:       outbox,
		Receive:    receive,
		MessageID:  func(m Report) string { return m.ID },
		Reject:     func(m Report, p httpapi.Problem) *Notice { return &Notice{ID: m.ID, Error: p.Error()} },
		MaxMessage: 4 << 10,
	}
)

func receive(ctx context.Context, r sharding.Router, id string, _ int, m Report) (reply *Notice, err error) {
	switch {
	case m.Reading != nil:
		_ = sample.Tell(ctx, r, id, *m.Reading) // the next reading replaces a lost one
	case m.Ack != 0:
		_, err = ack.Ask(ctx, r, id, m.Ack)
	case m.ID != "" && (m.Start != nil || m.Stop != nil):
		reply, err = &Notice{ID: m.ID}, session(ctx, r, id, m)
	default:
		err = errReport
	}
	return reply, err
}

// deliver queues a command, waits until the device has acknowledged it, and returns its number.
func deliver(ctx context.Context, r sharding.Router, id string, cmd Command) (int, error) {
	number, err := enqueue.Ask(ctx, r, id, cmd)
	if err != nil {
		return 0, err
	}
	for c, err := range describe.Watch(ctx, r, id, none{}) {
		if err != nil {
			return 0, err
		}
		if c.Acked >= number {
			break
		}
	}
	return number, nil
}
