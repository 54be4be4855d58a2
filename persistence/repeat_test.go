package persistence_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb" //nolint:depguard // a request as users have them

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	// ordered is the event of an order, and basket the number of them.
	ordered struct{ Item string }
	basket  struct{ Orders int }

	lineV1 struct{ Item string }
	lineV2 struct {
		Gift  bool
		Item  string
		Notes []string
	}
	orderV1 struct {
		Item  string
		Lines []lineV1
	}
	orderV2 struct {
		Shop  string
		Item  string
		Lines []lineV2
		Price struct{ Cents int }
	}
)

// release is a program whose request type is Q.
func release[Q any](codec sharding.Codec) (*persistence.Type[basket, ordered], sharding.Method[Q, int]) {
	t := persistence.NewType("basket", func(b basket, _ ordered) basket { return basket{b.Orders + 1} })
	t.Codec = codec
	return t, persistence.Handle(t, "order", func(basket, Q) ([]ordered, error) { return []ordered{{}}, nil }, func(b basket) int { return b.Orders })
}

func TestCommandMatchesAfterRequestGainsFields(t *testing.T) {
	store, key := memory.New(), sharding.CommandID(t.Context(), "key")
	before, orderBefore := release[orderV1](nil)
	if got, err := orderBefore.Ask(key, newNode(t, "node-1", before, store, 1), "a", orderV1{"pen", []lineV1{{"x"}, {}}}); err != nil || got != 1 {
		t.Fatalf("got %d %v, want 1", got, err)
	}

	after, order := release[orderV2](nil)
	n := newNode(t, "node-2", after, store, 2)
	shardtest.MustAsk(t.Context(), t, order, n, "a", orderV2{})
	again := orderV2{Item: "pen", Lines: []lineV2{{Item: "x"}, {}}}
	for range 2 { // from the journal, then from memory
		if got, err := order.Ask(key, n, "a", again); err != nil || got != 1 {
			t.Errorf("the repeat got %d %v, want the recorded reply, 1", got, err)
		}
	}

	for _, other := range []orderV2{
		{Item: "book", Lines: again.Lines},
		{Item: "pen", Lines: again.Lines, Shop: "x"},
		{Item: "pen", Lines: []lineV2{{Item: "x"}, {Gift: true}}},
		{Item: "pen", Lines: again.Lines[:1]},
	} {
		_, err := order.Ask(key, n, "a", other)
		wantCode(t, err, sharding.CommandReused)
		if !sharding.MayHaveRun(err) || !strings.Contains(err.Error(), "it is done") {
			t.Errorf("%+v: got %v, want it to say that the id has run", other, err)
		}
	}
}

func TestOlderCommandMatchesOnNewerNode(t *testing.T) {
	store, key := memory.New(), sharding.CommandID(t.Context(), "key")
	typ, order := release[orderV2](nil)
	n := newNode(t, "node-1", typ, store, 1)
	shardtest.MustAsk(key, t, order, n, "a", orderV2{Item: "pen"})
	m := n.def.Methods["order"]
	decoded, err := m.DecodeRequest([]byte(`{"Item":"pen","Lines":null}`))
	if err != nil {
		t.Fatal(err)
	}
	reply, err := n.live["a"].Handle(t.Context(), &sharding.Call{Method: m, Request: decoded, Raw: []byte(`{"Item":"pen","Lines":null}`), CommandID: "key"})
	if err != nil || reply != 1 {
		t.Errorf("got %v %v, want the recorded reply, 1", reply, err)
	}
}

func TestNonJSONRequestsAreComparedExactly(t *testing.T) {
	store, key := memory.New(), sharding.CommandID(t.Context(), "key")
	before, orderBefore := release[lineV1](gobbed{})
	shardtest.MustAsk(key, t, orderBefore, newNode(t, "node-1", before, store, 1), "a", lineV1{"pen"})
	after, order := release[lineV2](gobbed{})
	_, err := order.Ask(key, newNode(t, "node-2", after, store, 2), "a", lineV2{Item: "pen"})
	wantCode(t, err, sharding.CommandReused)

	messages, send := release[*durationpb.Duration](nil)
	n := newNode(t, "node-3", messages, store, 3)
	for range 2 {
		if got, err := send.Ask(key, n, "b", &durationpb.Duration{Seconds: 1}); err != nil || got != 1 {
			t.Errorf("got %d %v, want 1", got, err)
		}
	}
	_, err = send.Ask(key, n, "b", &durationpb.Duration{Seconds: 1, Nanos: 1})
	wantCode(t, err, sharding.CommandReused)
}

func TestRenamedReplyFieldIsReported(t *testing.T) {
	type (
		units struct{ Amount int }
		cents struct{ Cents int }
		noted struct {
			Amount int
			Note   string
		}
	)
	store, key := memory.New(), sharding.CommandID(t.Context(), "key")
	before, orderBefore := replying(func(b basket) units { return units{b.Orders * 500} })
	shardtest.MustAsk(key, t, orderBefore, newNode(t, "node-1", before, store, 1), "a", 1)
	renamed, order := replying(func(b basket) cents { return cents{b.Orders * 500} })
	n := newNode(t, "node-2", renamed, store, 2)
	for range 2 { // from the journal, then from memory
		got, err := order.Ask(key, n, "a", 1)
		wantCode(t, err, sharding.Failed)
		if !contains(err, `command "key" has run`, "it has Amount, which this program does not know, and lacks Cents") {
			t.Errorf("got %+v %v, want an error that names both fields and says that the command has run", got, err)
		}
	}

	added, order2 := replying(func(b basket) noted { return noted{b.Orders * 500, "new"} })
	if got, err := order2.Ask(key, newNode(t, "node-3", added, store, 3), "a", 1); err != nil || got != (noted{Amount: 500}) {
		t.Errorf("with a field more: got %+v %v, want the recorded reply", got, err)
	}
}

// replying is a program whose reply type is R.
func replying[R any](reply func(basket) R) (*persistence.Type[basket, ordered], sharding.Method[int, R]) {
	t := persistence.NewType("basket", func(b basket, _ ordered) basket { return basket{b.Orders + 1} })
	return t, persistence.Handle(t, "order", func(basket, int) ([]ordered, error) { return []ordered{{}}, nil }, reply)
}
