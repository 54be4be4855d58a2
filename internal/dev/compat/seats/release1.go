//go:build !release2

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const release = "1"

// Held seats are free again after some time.
type Held struct {
	Hold  string
	Seats []int
	Until time.Time
}

func (h Held) until() time.Time { return h.Until }

func nameHeld(t *persistence.Type[Show, ShowEvent]) { persistence.Event[Held](t, "held") }

// What release 2 adds to a show, a customer and an order.
type (
	Stats  struct{}
	Wishes struct{}
	Gift   struct{}
)

func (s Stats) sold(int) Stats { return s }

func (Gift) give(context.Context, *workflow.Run, string) error { return nil }

func added() []sharding.Entity { return nil }

func addedRoutes(*holdfast.Node) map[string]http.HandlerFunc { return nil }
