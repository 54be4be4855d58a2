package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// final lists the errors that a redelivery would only repeat.
var final = []sharding.Code{sharding.Rejected, sharding.Malformed, sharding.TooLarge, sharding.CommandReused}

// consume turns the warehouse's messages into commands until ctx is done.
func consume(ctx context.Context, p daemon.Process) error {
	consumer, err := queue.CreateOrUpdateConsumer(ctx, "WAREHOUSE", jetstream.ConsumerConfig{Durable: "shop", AckWait: 15 * time.Second})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(jetstream.PullMaxMessages(16))
	if err != nil {
		return err
	}
	defer messages.Stop()

	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		// If an acknowledgment is lost, the message is delivered again and its ID is recognized.
		if err := receive(ctx, p.Router, m.Data()); err == nil {
			_ = m.Ack()
		} else if slices.Contains(final, sharding.CodeOf(err)) {
			slog.ErrorContext(ctx, "delivery is discarded", slog.Any("error", err)) //nolint:sloglint // package app sets the default logger
			_ = m.Term()
		} else {
			_ = m.NakWithDelay(time.Second)
		}
	}
}

// receive applies a delivery. A repetition within 30 days changes nothing.
func receive(ctx context.Context, r sharding.Router, message []byte) error {
	var d Delivery
	if err := json.Unmarshal(message, &d); err != nil || d.ID == "" || d.Tenant == "" || d.SKU == "" {
		return sharding.Errorf(sharding.Malformed, "a delivery must be JSON with ID, Tenant and SKU; got %.100q", message)
	}
	_, err := deliver.Ask(sharding.CommandID(ctx, journal.KeepPrefix+"delivery/"+d.ID), r, api.Caller{Tenant: d.Tenant}.Scope(d.SKU), d)
	return err
}

// publish announces an order. The broker uses the key to drop duplicates.
func publish(ctx context.Context, _ sharding.Router, e projection.Envelope[Order]) error {
	body, err := json.Marshal(map[string]any{"id": e.Entity, "order": e.Event})
	if err == nil {
		_, err = queue.Publish(ctx, "orders.placed", body, jetstream.WithMsgID(sharding.Key(ctx)))
	}
	return err
}
