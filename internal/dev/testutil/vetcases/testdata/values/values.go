package values

import (
	"context"
	"database/sql"
	"encoding/json"
	"math/big"
	"net/url"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Types holds the results of New, in order.
var Types []*sharding.Type[int]

func New() *sharding.Type[int] {
	Types = append(Types, sharding.NewType[int]("case"))
	return Types[len(Types)-1]
}

func take[Q any](int, Q) (int, error) { return 0, nil }

type (
	hidden struct{ amount int }
	tree   struct{ Children []*tree }
	base   struct{ ID string }
	dated  struct {
		time.Time
		Note string
	}
	money   struct{ cents int }
	stamped struct {
		time.Time
		Note string
	}
)

func (m money) MarshalJSON() ([]byte, error)   { return json.Marshal(m.cents) }
func (m *money) UnmarshalJSON(b []byte) error  { return json.Unmarshal(b, &m.cents) }
func (s stamped) MarshalJSON() ([]byte, error) { return json.Marshal([]any{s.Time, s.Note}) }

type skipped struct {
	base
	Cache  map[string]func() `json:"-"`
	_      int
	Extras map[string]any
}

func init() {
	_ = []any{
		sharding.Query(New(), "q", take[tree]),
		sharding.Query(New(), "q", take[skipped]),
		sharding.Query(New(), "q", take[map[string]money]),
		sharding.Query(New(), "q", take[stamped]),
		sharding.Query(New(), "q", take[struct{ time.Time }]),
		sharding.Query(New(), "q", take[[]big.Int]),
		sharding.Query(New(), "q", take[*big.Int]),
		sharding.Query(New(), "q", take[uuid.UUID]),
		sharding.Query(New(), "q", take[sql.Null[time.Time]]),
		sharding.Query(New(), "q", take[json.RawMessage]),
		sharding.Query(New(), "q", take[[]*structpb.Value]),
		sharding.Query(New(), "q", take[*[]string]),
		sharding.Query(New(), "q", take[[]hidden]),                // want `request type \[\]values.hidden cannot be encoded: its field \[\].amount is unexported`
		sharding.Query(New(), "q", take[struct{ Cause error }]),   // want `its field Cause has the interface type error`
		sharding.Query(New(), "q", take[struct{ Done chan int }]), // want `has the type chan int, which JSON cannot encode`
		sharding.Query(New(), "q", take[complex128]),              // want `it has the type complex128`
		sharding.Query(New(), "q", take[map[string]big.Int]),      // want `pointer receiver; use \*big.Int`
		sharding.Query(New(), "q", take[dated]),                   // want `embeds time.Time`
		sharding.Query(New(), "q", take[url.URL]),                 // want `User.username is unexported`
	}
}

type event interface{ isEvent() }

func (hidden) isEvent() {}

func otherPlaces() {
	t := persistence.NewType("a", func(s int, _ event) int { return s })
	t.SnapshotEvery = 10
	persistence.Event[hidden](t, "hidden")                                             // want `event type values.hidden`
	persistence.NewType("b", func(s hidden, _ int) hidden { return s })                // want `state type values.hidden`
	persistence.NewState[hidden]("c")                                                  // want `state type`
	persistence.Query(t, "q", func(int, int) (hidden, error) { return hidden{}, nil }) // want `reply type`
	sharding.NewType[hidden]("in memory")
	pubsub.NewTopic[hidden]("d")                                                          // want `message type`
	workflow.Signal[hidden]("e")                                                          // want `signal type`
	workflow.New("f", func(ctx context.Context, w *workflow.Run, _ hidden) (int, error) { // want `input type`
		_, err := workflow.Step(ctx, w, "g", func(context.Context) (hidden, error) { return hidden{}, nil }) // want `result type`
		return 0, err
	})
}
