package healthy_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	common "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/valuetest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	optionals struct {
		List   *[]string       `json:",omitempty"`
		Counts *map[string]int `json:",omitempty"`
		Nested **int
	}
	times struct {
		At      time.Time
		Until   *time.Time
		Deleted sql.NullTime
	}
	nested struct {
		Tree    valuetest.Tree
		Degrees map[valuetest.Celsius][]float64
		Big     *big.Int
		Raw     json.RawMessage
	}
	row struct {
		Price pgtype.Numeric
		Day   pgtype.Date
		Note  pgtype.Text
	}
	setting struct {
		User  string
		Value *common.AnyValue
	}
)

// Ordinary values arrive as requests, replies, events and workflow values.
func TestGeneratedValues(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster for each type")
	}
	t.Parallel()
	testValues(t, ordinary[optionals], valuetest.Dump)
	testValues(t, ordinary[times], valuetest.Dump)
	testValues(t, ordinary[nested], valuetest.Dump)
	testValues(t, func(r *rand.Rand) row {
		return row{
			pgtype.Numeric{Int: big.NewInt(r.Int64N(100) * pick[int64](r, 1, 10, 100)), Exp: -r.Int32N(2), Valid: true},
			pgtype.Date{Time: time.Unix(r.Int64N(4e9), 0).UTC(), Valid: true},
			pgtype.Text{String: "text", Valid: r.IntN(2) == 0},
		}
	}, asJSON)
	testValues(t, func(r *rand.Rand) setting {
		return setting{"anna", pick(r, nil, &common.AnyValue{}, &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: r.Int64()}})}
	}, asJSON)
}

func ordinary[T any](r *rand.Rand) T {
	v, _ := valuetest.Ordinary(r, reflect.TypeFor[T]()).(T)
	return v
}

func asJSON(v any) string {
	text, err := json.Marshal(v)
	return fmt.Sprint(string(text), err)
}

// testValues has a subtest for each path and seed. Two values are equal if dump returns the same text.
func testValues[T any](t *testing.T, generate func(*rand.Rand) T, dump func(any) string) {
	t.Helper()
	value := func(seed uint64) T { return generate(rand.New(rand.NewPCG(seed, 0))) }
	plain := sharding.NewType[struct{}]("plain")
	echo := sharding.Handle(plain, "echo", func(_ *struct{}, v T) (T, error) { return v, nil })
	events := persistence.NewType("events", func(_, e T) T { return e })
	store := persistence.Handle(events, "store", func(_ T, seed uint64) ([]T, error) { return []T{value(seed)}, nil }, func(T) bool { return true })
	flow := workflow.New("flow", func(ctx context.Context, w *workflow.Run, seed uint64) (T, error) {
		return workflow.Step(ctx, w, "step", func(context.Context) (T, error) { return value(seed), nil })
	})
	plain.Shards, events.Shards, flow.Shards = 1, 1, 1
	paths := map[string]func(c *holdfasttest.Cluster, seed uint64) (T, error){
		"call": func(c *holdfasttest.Cluster, seed uint64) (T, error) {
			return echo.Ask(c.Context(), c.Node(int(seed%2)), "a", value(seed))
		},
		"event": func(c *holdfasttest.Cluster, seed uint64) (T, error) {
			_, err := store.Ask(c.Context(), c.Node(0), fmt.Sprint(seed), seed)
			r, errLoad := events.Load(c.Context(), c.Journal(), fmt.Sprint(seed))
			return r.State, errors.Join(err, errLoad)
		},
		"workflow": func(c *holdfasttest.Cluster, seed uint64) (T, error) {
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			defer cancel()
			err := flow.Start(ctx, c.Node(0), fmt.Sprint(seed), seed)
			v, errWait := flow.Wait(ctx, c.Node(0), fmt.Sprint(seed))
			return v, errors.Join(err, errWait)
		},
	}
	n := seeds(t)
	t.Run(reflect.TypeFor[T]().Name(), func(t *testing.T) {
		t.Parallel()
		results := map[string]error{} // a bubble cannot have subtests
		defer func() {
			for name, err := range results {
				t.Run(name, func(t *testing.T) {
					if err != nil {
						t.Error(err)
					}
				})
			}
		}()
		t.Run("cluster", func(t *testing.T) {
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{plain, events, flow}}, func(c *holdfasttest.Cluster) {
				for name, path := range paths {
					for seed := range n {
						v, err := path(c, seed)
						if got, want := dump(v), dump(value(seed)); err == nil && got != want {
							err = fmt.Errorf("got %s, want %s", got, want)
						}
						results[fmt.Sprint(name, "-", seed)] = err
					}
				}
			})
		})
	})
}
