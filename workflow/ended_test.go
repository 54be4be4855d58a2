package workflow_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const address = "eve@example.com"

type person struct{ Email string }

// people are entities that can be erased, in the three ways in which they answer.
type people struct {
	*persistence.Type[person, person]
	move   sharding.Method[string, person]
	read   sharding.Method[struct{}, person]
	refuse sharding.Method[struct{}, person]
	erase  sharding.Method[struct{}, int]
}

func newPeople() people {
	p := people{Type: persistence.NewState[person]("person")}
	p.Shards = shards
	as := func(p person) person { return p }
	p.move = persistence.Update(p.Type, "move", func(_ person, email string) (person, error) { return person{email}, nil }, as)
	p.read = persistence.Query(p.Type, "read", func(p person, _ struct{}) (person, error) { return p, nil })
	p.refuse = persistence.Query(p.Type, "refuse", func(p person, _ struct{}) (person, error) {
		return p, &sharding.Refusal{Code: "known", Text: p.Email + " is known"}
	})
	p.erase = persistence.Erase(p.Type, "erase", func(person, struct{}) ([]person, error) { return nil, nil }, func(person) int { return 0 })
	return p
}

// until ends the wait of a visit.
var until = workflow.Signal[int]("until")

// visit asks a person in all ways, and itself, and ends as its input says.
func visit(p people) *workflow.Type[string, int] {
	return newType("visit", func(ctx context.Context, w *workflow.Run, how string) (int, error) {
		length, err := workflow.Step(ctx, w, "length", func(context.Context) (int, error) { return len(how), nil })
		if err != nil {
			return 0, err
		}
		for _, ask := range []func() (person, error){
			func() (person, error) { return p.read.Ask(ctx, w, "eve", struct{}{}) },
			func() (person, error) { return p.move.Ask(ctx, w, "eve", address) },
			func() (person, error) {
				return workflow.Go(ctx, w, "branch", func(ctx context.Context, w *workflow.Run) (person, error) {
					return p.read.Ask(ctx, w, "eve", struct{}{})
				}).Get(ctx)
			},
		} {
			if got, err := ask(); err != nil || got.Email != address {
				return 0, errors.New("it got something else")
			}
		}

		if _, err := p.refuse.Ask(ctx, w, "eve", struct{}{}); err == nil {
			return 0, errors.New("it was not refused")
		}
		if how == "waits" {
			if _, err := until.Receive(ctx, w, 1000*time.Hour); err != nil {
				return 0, err
			}
		}
		return length, nil
	})
}

// stored returns all that a store has of workflows.
func stored(t *testing.T, store *memory.Store, id string) string {
	t.Helper()
	st := journal.Stream{Shard: journal.Shard{Type: "visit"}, ID: id}
	page := must[journal.Page](t)(store.Read(t.Context(), st, 0, 0))
	var text strings.Builder
	for _, e := range page.Events {
		text.Write(e.Payload)
	}

	snap, _, err := store.Snapshot(t.Context(), st)
	commands := must[journal.CommandPage](t)(store.ListCommands(t.Context(), st, "", 0))
	for _, c := range commands.Commands {
		text.Write(c.Reply)
	}
	if err != nil {
		t.Fatal(err)
	}
	return text.String() + string(snap.Payload)
}

func TestFinishedWorkflowDropsErasableReplies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, store := newPeople(), memory.New()
		f := visit(p)
		w := newWorld(t, 2, store, p.Type, f)
		ctx := within(t, time.Hour)
		must[person](t)(p.move.Ask(ctx, w.client, "eve", address))
		for _, id := range []string{"returns", "waits", "is terminated"} {
			in := id
			if id != "returns" {
				in = "waits"
			}
			mustStart(ctx, t, f, w.client, id, in)
		}

		time.Sleep(time.Minute) // waiting workflows have been evicted by now
		if !strings.Contains(stored(t, store, "waits"), address) {
			t.Error("a workflow that waits has nothing to run its function again with")
		}
		if err := errors.Join(until.Send(ctx, w.client, f, "waits", 1), f.Terminate(ctx, w.client, "is terminated", "")); err != nil {
			t.Fatal(err)
		}

		for id, want := range map[string]int{"returns": 7, "waits": 5} {
			if got, err := f.Wait(ctx, w.client, id); got != want || err != nil {
				t.Errorf("%s: got %d, %v, want %d", id, got, err, want)
			}
		}

		if _, err := f.Wait(ctx, w.client, "is terminated"); !errors.Is(err, workflow.ErrTerminated) {
			t.Errorf("got %v, want that it was terminated", err)
		}
		for _, id := range []string{"returns", "waits", "is terminated"} {
			if text := stored(t, store, id); strings.Contains(text, address) {
				t.Errorf("%s: the store has the address: %s", id, text)
			}
			history, err := f.Export(ctx, w.client, id)
			if err != nil || bytes.Contains(history, []byte(address)) || f.Replay(history) != nil {
				t.Errorf("%s: got %v, %v, %s, want a history without the address that fits", id, err, f.Replay(history), history)
			}
			s, err := f.Status(ctx, w.client, id)
			if err != nil || s.Count < 5 || s.Steps[0].Result == "" || s.Began.IsZero() || s.Ended.IsZero() {
				t.Errorf("%s: got %+v, %v, want all its steps, and what was no answer of a person", id, s, err)
			}
		}

		if err := f.Start(ctx, w.client, "returns", "returns"); err != nil {
			t.Errorf("begun again: got %v, want nothing", err)
		}
		if err := f.Start(ctx, w.client, "returns", "other"); !errors.Is(err, workflow.ErrReused) {
			t.Errorf("with another input: got %v, want ErrReused", err)
		}
	})
}

func TestEndedWorkflowDropsRelayedReply(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, store := newPeople(), memory.New()
		desks := persistence.NewState[int]("desk")
		desks.Shards = shards
		relay := persistence.QueryResult(desks, "relay", func(ctx context.Context, _ persistence.Result[int], id string) (person, error) {
			return p.read.Ask(ctx, sharding.RouterOf(ctx), id, struct{}{})
		})
		f := newType("visit", func(ctx context.Context, w *workflow.Run, id string) (int, error) {
			got, err := relay.Ask(ctx, w, "front", id)
			return len(got.Email), err
		})
		w := newWorld(t, 2, store, p.Type, desks, f)
		ctx := within(t, time.Hour)
		for i := range 8 { // some calls cross nodes
			id := strconv.Itoa(i)
			must[person](t)(p.move.Ask(ctx, w.client, id, address))
			if got := must[int](t)(f.Run(ctx, w.client, id, id)); got != len(address) {
				t.Errorf("got %d, want %d", got, len(address))
			}
			if text := stored(t, store, id); strings.Contains(text, address) {
				t.Errorf("the store has the address: %s", text)
			}
		}
	})
}

func TestEraseUnfinishedWithCommandID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newType("visit", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			return until.Receive(ctx, w, 1000*time.Hour)
		})
		w := newWorld(t, 1, nil, f)
		ctx := within(t, time.Hour)
		mustStart(ctx, t, f, w.client, "x", 0)
		for range 2 { // the second call is a retry
			if err := f.Erase(sharding.CommandID(ctx, "erase-1"), w.client, "x", "on request"); err != nil {
				t.Fatal(err)
			}
			pause(ctx, time.Second)
		}
		if _, err := f.Status(ctx, w.client, "x"); !errors.Is(err, workflow.ErrNotFound) {
			t.Errorf("Status: got %v, want ErrNotFound", err)
		}
	})
}

func TestErasedWorkflowLeavesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		store := memory.New()
		undone := make(chan string, 10)
		f := newType("visit", func(ctx context.Context, w *workflow.Run, in string) (string, error) {
			_, err := until.Receive(ctx, w, 1000*time.Hour)
			if err != nil {
				_, _ = workflow.Step(w.Always(ctx), w, "undo", func(context.Context) (int, error) { undone <- w.ID(); return 0, nil })
			}
			return in, err
		})
		w := newWorld(t, 2, store, f)
		ctx := within(t, time.Hour)
		for _, id := range []string{"ended", "waits", "is cancelled"} {
			mustStart(ctx, t, f, w.client, id, address)
		}
		if err := until.Send(ctx, w.client, f, "ended", 1); err != nil {
			t.Fatal(err)
		}
		if got, err := f.Wait(ctx, w.client, "ended"); got != address || err != nil {
			t.Fatal(got, err)
		}

		waited := make(chan error)
		go func() {
			_, err := f.Wait(ctx, w.client, "waits")
			waited <- err
		}()
		time.Sleep(time.Minute)
		for _, id := range []string{"ended", "waits", "is cancelled"} {
			if err := f.Erase(ctx, w.client, id, "the customer wants it"); err != nil {
				t.Errorf("%s: got %v", id, err)
			}
		}

		if err := <-waited; !errors.Is(err, workflow.ErrCancelled) {
			t.Errorf("who waits got %v, want ErrCancelled", err)
		}
		time.Sleep(time.Minute)
		for _, id := range []string{"ended", "waits", "is cancelled"} {
			if text := stored(t, store, id); strings.Contains(text, address) || strings.Contains(text, "customer") {
				t.Errorf("%s: the store has %s", id, text)
			}
			if _, err := f.Status(ctx, w.client, id); !errors.Is(err, workflow.ErrNotFound) {
				t.Errorf("%s: got %v, want that there is none", id, err)
			}
			if err := f.Erase(ctx, w.client, id, ""); !errors.Is(err, workflow.ErrNotFound) {
				t.Errorf("%s, again: got %v, want that there is none", id, err)
			}
		}

		if len(undone) != 2 {
			t.Errorf("%d workflows have undone what they did, want 2", len(undone))
		}
	})
}

func TestRepliesDroppedOnceTypeIsErasable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		store := memory.New()
		before := people{Type: persistence.NewState[person]("person")}
		before.Shards = shards
		same := func(p person) person { return p }
		before.move = persistence.Update(before.Type, "move", func(_ person, email string) (person, error) { return person{email}, nil }, same)
		before.read = persistence.Query(before.Type, "read", func(p person, _ struct{}) (person, error) { return p, nil })
		before.refuse = persistence.Query(before.Type, "refuse", func(p person, _ struct{}) (person, error) { return p, errClosed })
		f := visit(before)
		w := newWorld(t, 1, store, before.Type, f)
		ctx := within(t, time.Hour)
		must[person](t)(before.move.Ask(ctx, w.client, "eve", address))
		mustStart(ctx, t, f, w.client, "x", "waits")
		awaitStage(t, f, w.client, "x", workflow.Waiting)

		after := newPeople()
		f = visit(after)
		last := w.client
		w.client = w.add(after.Type, f)
		w.Kill(last)
		if err := until.Send(ctx, w.client, f, "x", 1); err != nil {
			t.Fatal(err)
		}
		if got, err := f.Wait(ctx, w.client, "x"); got != 5 || err != nil {
			t.Errorf("got %d, %v, want 5", got, err)
		}
		if text := stored(t, store, "x"); strings.Contains(text, address) {
			t.Errorf("the store has the address: %s", text)
		}
		if s, err := f.Status(ctx, w.client, "x"); err != nil || s.Count != 7 || s.Steps[0].Result != "5" {
			t.Errorf("got %+v, %v, want all seven steps", s, err)
		}
	})
}

// narrow is a store with a small write limit.
type narrow struct{ *memory.Store }

func (narrow) MaxAppend() int { return 500 }

// A workflow finishes even if its history does not fit into one append.
func TestFinishWithOversizedHistory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPeople()
		f := visit(p)
		w := newWorld(t, 1, narrow{memory.New()}, p.Type, f)
		ctx := within(t, time.Minute)
		must[person](t)(p.move.Ask(ctx, w.client, "eve", address))
		if got, err := f.Run(ctx, w.client, "x", "returns"); got != 7 || err != nil {
			t.Errorf("got %d, %v, want 7", got, err)
		}
		if history, err := f.Export(ctx, w.client, "x"); err != nil || !bytes.Contains(history, []byte(address)) {
			t.Errorf("got %s, %v, want the history as it was", history, err)
		}
		if err := f.Erase(ctx, w.client, "x", ""); err != nil {
			t.Errorf("erased by hand: got %v", err)
		}
	})
}
