package docs_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file runs the guides' short programs with StrictRetries.

func strictConfig(entities ...sharding.Entity) holdfasttest.Config {
	return holdfasttest.Config{Nodes: 1, Runs: 1, StrictRetries: true, Entities: entities}
}

// sendWithKey sends a request such as "PUT /orders/1", and returns the status followed by the body.
func sendWithKey(c *holdfasttest.Cluster, key, route, body string) string {
	c.Helper()
	method, path, _ := strings.Cut(route, " ")
	req := faulttest.Must(http.NewRequestWithContext(c.Context(), method, "http://localhost"+path, strings.NewReader(body)))
	req.Header.Set("Idempotency-Key", key)

	resp, err := c.Client().Do(req)
	if err != nil {
		c.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it is only read

	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(faulttest.Must(io.ReadAll(resp.Body)))))
}

func TestScheduleGuideClosesDayOnce(t *testing.T) {
	ledgers := persistence.NewState[string]("ledger")
	closeDay := persistence.Update(ledgers, "close",
		func(closed, day string) (string, error) { return closed + day, nil },
		func(closed string) string { return closed })

	nightly := schedule.New("close-day", "0 3 * * *", "Europe/Berlin",
		func(ctx context.Context, r sharding.Router, due time.Time) error {
			_, err := closeDay.Ask(ctx, r, "ledger", due.AddDate(0, 0, -1).Format(time.DateOnly))
			return err
		})

	holdfasttest.Run(t, strictConfig(ledgers, nightly), func(c *holdfasttest.Cluster) {
		c.RunSchedule("close-day", nightly.Next(time.Now()))
		if got := faulttest.Must(ledgers.Load(c.Context(), c.Journal(), "ledger")).State; got != "1999-12-31" {
			c.Errorf("got the closed days %q, want 1999-12-31", got)
		}
	})
}

func TestStreamGuideReturnsReply(t *testing.T) {
	type Prompt struct{ Text string }
	complete := func(ctx context.Context, text string, write func(string)) error {
		write("You said: ")
		write(text)
		return ctx.Err()
	}

	var (
		tokens = workflow.Stream[string]("tokens")
		llm    = workflow.NewLimit("llm", func(key string) int { return 5 })
	)

	turns := workflow.New("turn", func(ctx context.Context, w *workflow.Run, p Prompt) (string, error) {
		return workflow.Step(ctx, w, "generate", func(ctx context.Context) (string, error) {
			var reply strings.Builder
			err := complete(ctx, p.Text, func(token string) { // your provider's client
				reply.WriteString(token)
				_ = tokens.Write(ctx, token) // readers still get the result
			})
			return reply.String(), err
		}, llm.For(api.CallerOf(ctx).Scope("replies")), workflow.GiveUpAfter(3))
	})

	cfg := strictConfig(turns, llm)
	cfg.Handler = func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Workflow(m, "/turns/{id}", turns)
		api.Output(m, "GET /turns/{id}/tokens", turns, tokens)
		return m
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for range 2 {
			if got, want := sendWithKey(c, "1", "PUT /turns/7", `{"Text":"hello"}`), `200 "You said: hello"`; got != want {
				c.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

// broker stands in for JetStream and its package. It keeps one message for each ID.
type broker struct{ messages sync.Map }

func (*broker) WithMsgID(id string) string { return id }

func (b *broker) Publish(ctx context.Context, _ string, body []byte, id string) (duplicate bool, err error) {
	_, duplicate = b.messages.Swap(id, body)
	return duplicate, ctx.Err()
}

func TestQueueGuidePublishesOnce(t *testing.T) {
	orders := persistence.NewType("order", func(_, placed Order) Order { return placed })
	place := persistence.Handle(orders, "place",
		func(_ Order, price int) ([]Order, error) { return []Order{{Price: price}}, nil },
		func(o Order) int { return o.Price })
	js, jetstream := &broker{}, &broker{}

	outbox := projection.React("outbox", orders, projection.FromNow(),
		func(ctx context.Context, _ sharding.Router, e projection.Envelope[Order]) error {
			body, err := json.Marshal(e.Event)
			if err == nil {
				_, err = js.Publish(ctx, "orders.placed", body, jetstream.WithMsgID(sharding.Key(ctx)))
			}
			return err
		})

	holdfasttest.Run(t, strictConfig(orders, outbox), func(c *holdfasttest.Cluster) {
		js.messages.Clear()
		for _, id := range []string{"1", "2", "1"} {
			faulttest.Must(place.Ask(sharding.CommandID(c.Context(), "place"), c, id, listPrice))
		}
		time.Sleep(10 * time.Second)

		published := 0
		for range js.messages.Range {
			published++
		}
		if published != 2 {
			c.Errorf("got %d messages, want 2", published)
		}
	})
}

// A player's move reaches both entities of the room, and the socket shows both changes.
func TestRoomGuideSendsUpdates(t *testing.T) {
	type (
		Scene  struct{ Cards int }
		Room   struct{ Cursor int }
		Move   struct{ Cursor int }
		Update struct {
			Scene *Scene
			Room  *Room
		}
	)
	matches, rooms := persistence.NewState[Scene]("match"), sharding.NewType[Room]("room")
	draw := persistence.Update(matches, "draw",
		func(s Scene, cards int) (Scene, error) { return Scene{s.Cards + cards}, nil },
		func(s Scene) int { return s.Cards })
	look := persistence.Query(matches, "look", func(s Scene, _ string) (Scene, error) { return s, nil })
	point := sharding.Handle(rooms, "point", func(r *Room, at int) (struct{}, error) {
		r.Cursor = at
		return struct{}{}, nil
	})
	cursors := sharding.Query(rooms, "cursors", func(r Room, _ string) (Room, error) { return r, nil })
	receive := func(ctx context.Context, r sharding.Router, id, _ string, m Move) (*Update, error) { //nolint:unparam // SocketConfig.Receive has this type
		if _, err := draw.Ask(sharding.CommandID(ctx, fmt.Sprint(m.Cursor)), r, id, 1); err != nil {
			return nil, err
		}
		return nil, point.Tell(ctx, r, id, m.Cursor)
	}

	cfg := strictConfig(matches, rooms)
	cfg.Handler = func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Socket(m, "GET /matches/{id}/socket", api.SocketConfig[string, Move, Update]{
			Open: func(ctx context.Context, _ sharding.Router, _ string, _ api.Handshake) (string, error) {
				return api.CallerOf(ctx).User, nil
			},
			Send: api.Merge(
				api.Latest(look, func(s Scene) Update { return Update{Scene: &s} }),
				api.Latest(cursors, func(r Room) Update { return Update{Room: &r} })),
			Receive: receive,
		})
		return m
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
		defer cancel()
		conn, _, err := websocket.Dial(ctx, "ws://localhost/matches/1/socket", &websocket.DialOptions{HTTPClient: c.Client()}) //nolint:bodyclose // the connection owns it
		if err != nil {
			c.Fatal(err)
		}
		defer conn.CloseNow() //nolint:errcheck // the test has its result

		for _, cursor := range []int{1, 1, 2} {
			if err := wsjson.Write(ctx, conn, Move{cursor}); err != nil {
				c.Fatal(err)
			}
		}

		var scene Scene
		var room Room
		for scene.Cards != 2 || room.Cursor != 2 {
			var u Update
			if err := wsjson.Read(ctx, conn, &u); err != nil {
				c.Fatalf("got %+v, %+v and %v, want 2 cards and the cursor at 2", scene, room, err)
			}
			scene, room = *cmp.Or(u.Scene, &scene), *cmp.Or(u.Room, &room)
		}

		time.Sleep(time.Second)
		if got := faulttest.Must(look.Ask(ctx, c, "1", "")); got.Cards != 2 {
			c.Errorf("got %d cards, want 2", got.Cards)
		}
	})
}
