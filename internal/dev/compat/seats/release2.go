//go:build release2

package main

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const release = "2"

// Held has another name for Until.
type Held struct {
	Hold    string
	Seats   []int
	Expires time.Time
}

func (h Held) until() time.Time { return h.Expires }

type heldV1 struct {
	Hold  string
	Seats []int
	Until time.Time
}

func nameHeld(t *persistence.Type[Show, ShowEvent]) {
	persistence.EventVersion(t, "held", 2, func(_ uint16, payload []byte) (Held, error) {
		var old heldV1
		err := json.Unmarshal(payload, &old)
		return Held{old.Hold, old.Seats, old.Until}, err
	})
	persistence.WriteVersion(t, "held", 1, func(h Held) ([]byte, error) { return json.Marshal(heldV1{h.Hold, h.Seats, h.Expires}) })
	t.SnapshotVersion = 1 // Apply counts the seats that are sold
}

// Stats is a new field of the state of shows.
type Stats struct {
	Sold int `json:"sold"`
}

func (s Stats) sold(n int) Stats { return Stats{s.Sold + n} }

// Wishes is a new field of the durable state of customers, which a new command sets.
type Wishes struct {
	News bool `json:"news"`
}

var subscribe = persistence.Update(customers, "subscribe", func(c Customer, _ struct{}) (Customer, error) {
	c.News = true
	return c, nil
}, none[Customer])

// Gift is a new field of orders. It has the workflow take one step more, which calls an entity
// of a new type.
type Gift struct {
	From string `json:"from,omitempty"`
}

func (g Gift) give(ctx context.Context, w *workflow.Run, to string) error {
	if g.From == "" {
		return nil
	}
	_, err := thank.Ask(ctx, w, g.From, to)
	return err
}

// thanks count the gifts of a person.
type thanked struct{ Whom string }

var (
	thanks    = persistence.NewType("thanks", func(n int, _ thanked) int { return n + 1 })
	thank     = persistence.Handle(thanks, "thank", func(_ int, whom string) ([]thanked, error) { return []thanked{{whom}}, nil }, none[int])
	countGift = persistence.Query(thanks, "count", func(n int, _ struct{}) (int, error) { return n, nil })
)

func added() []sharding.Entity { return []sharding.Entity{thanks} }

func addedRoutes(node *holdfast.Node) map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{
		"POST /customers/{id}/news": entity(node, subscribe),
		"GET /customers/{id}/gifts": entity(node, countGift),
	}
}
