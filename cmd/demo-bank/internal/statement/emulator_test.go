//go:build dynamodb

package statement

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/projectiontest"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// NewTable creates a journal table at HOLDFAST_DYNAMODB_ENDPOINT. An emulator can be much slower than
// DynamoDB.
func NewTable(t *testing.T) dynamodb.Config {
	t.Helper()
	endpoint := os.Getenv("HOLDFAST_DYNAMODB_ENDPOINT")
	if endpoint == "" {
		t.Fatal("HOLDFAST_DYNAMODB_ENDPOINT is not set: '.ci/run stores' starts emulators")
	}
	cfg := dynamodb.Config{
		Table: "bank" + strconv.FormatUint(rand.Uint64(), 36), Endpoint: endpoint,
		AWS:            &aws.Config{Region: "eu-central-1", Credentials: credentials.NewStaticCredentialsProvider("emulator", "emulator", "")},
		AttemptTimeout: 20 * time.Second, Patience: time.Minute,
	}
	if _, err := dynamodb.CreateTable(t.Context(), cfg, dynamodb.Capacity{}); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func openTable(t *testing.T) *Table {
	t.Helper()
	store, err := dynamodb.Open(t.Context(), NewTable(t))
	if err != nil {
		t.Fatal(err)
	}
	v := newTable(store)
	t.Cleanup(func() {
		if err := v.Close(); err != nil {
			t.Error(err)
		}
	})
	return v
}

// happened generates a history of two accounts with repeated comments.
func happened(random *rand.Rand, n int) []projection.Envelope[bank.Event] {
	var out []projection.Envelope[bank.Event]
	seqs, lines := map[string]uint64{}, map[string][]uint64{}
	for i := range n {
		e := projection.Envelope[bank.Event]{Entity: fmt.Sprint("t/", random.IntN(2)), Time: time.Unix(int64(i), 0).UTC()}
		seqs[e.Entity]++
		e.Seq = seqs[e.Entity]
		if posted := lines[e.Entity]; len(posted) > 0 && random.IntN(3) > 0 {
			of := posted[random.IntN(len(posted))]
			e.Event = bank.Commented{Of: of, Text: []string{"", fmt.Sprint("comment ", i)}[random.IntN(2)]}
		} else {
			lines[e.Entity] = append(posted, e.Seq)
			e.Event = bank.Posted{Amount: int64(i), Kind: bank.Deposited, Balance: -1, Origin: bank.Origin{ID: fmt.Sprint("id ", random.IntN(20))}}
		}
		out = append(out, e)
	}
	return out
}

// The test repeats pages as after a restart, writes partial pages as in a crash, and mixes old pages with new
// ones as a superseded process would.
func TestDuplicateEventsAreIgnoredOnTheService(t *testing.T) {
	v := openTable(t)
	accounts := []string{"t/0", "t/1"}
	random := rand.New(rand.NewPCG(1, 2))
	events := happened(random, 120)
	model := &Memory{accounts: map[string]*lines{}}
	some := func(from, to int, whole bool) func() error {
		return func() error {
			return pages{table: v}.fillAndWrite(t.Context(), func(ctx context.Context, p *page) error {
				for _, e := range events[from:to] {
					if err := v.applyEvent(ctx, p, e); err != nil {
						return err
					}
				}
				if !whole { // the lines come first, in any order
					clear(p.seen)
					for at := range p.lines {
						if len(p.lines) > 1 {
							delete(p.lines, at)
						}
					}
				}
				return nil
			})
		}
	}
	for reached := 0; reached < len(events); {
		from, old := random.IntN(reached+1), random.IntN(reached+1)
		to := min(from+1+random.IntN(20), len(events))
		if err := some(from, to, false)(); err != nil {
			t.Fatal(err)
		}

		var both errgroup.Group
		both.Go(some(from, to, true))
		both.Go(some(old, min(old+5, reached), true))
		if err := both.Wait(); err != nil {
			t.Fatal(err)
		}

		reached = max(reached, to)
		for _, e := range events[:reached] {
			if err := model.applyEvent(t.Context(), projection.NoTx{}, e); err != nil {
				t.Fatal(err)
			}
		}

		for _, account := range accounts {
			want, wantSeen, _ := model.Lines(t.Context(), account, 0, len(events))
			got, seen, err := v.Lines(t.Context(), account, 0, len(events))
			if err != nil || seen != wantSeen || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s after %d events: got %d, %v\n%+v\nwant %d\n%+v", account, reached, seen, err, got, wantSeen, want)
			}
		}
	}

	for _, account := range accounts {
		for i := range 20 {
			id := fmt.Sprint("id ", i)
			want, _, _ := model.Find(t.Context(), account, id)
			if got, _, err := v.Find(t.Context(), account, id); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, %s: got %+v, %v, want %+v", account, id, got, err, want)
			}
		}
	}
}

func TestPagesContractOnTheService(t *testing.T) {
	projectiontest.Run(t, func(t *testing.T) projection.View[*page] {
		t.Helper()
		v := openTable(t)
		return pages{projection.Idempotent(v.store), v}
	})
}

// The view does not resume from a position whose lines are missing.
func TestPositionWithoutLinesOnTheService(t *testing.T) {
	v := openTable(t)
	k := projection.Key{Name: name, Version: 1, Slice: 7}
	copied := projection.Idempotent(v.store)
	row, err := copied.Claim(t.Context(), k, 1, 1, "a")
	if err == nil {
		err = copied.Update(t.Context(), k, row.Token, row.Position, projection.Position{Offset: "9.0", Events: 9, CaughtUp: true}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}

	positions := pages{projection.Idempotent(v.store), v}
	row, err = positions.Claim(t.Context(), k, 1, 2, "b")
	if err != nil || row.Position != (projection.Position{}) {
		t.Fatalf("got %+v, %v, want the beginning", row.Position, err)
	}

	want := projection.Position{Offset: "3.0", Events: 3}
	if err := positions.Update(t.Context(), k, row.Token, row.Position, want, nil); err != nil {
		t.Fatal(err)
	}
	row, err = positions.Claim(t.Context(), k, 1, 3, "c")
	if err != nil || row.Position != want {
		t.Errorf("got %+v, %v, want %+v", row.Position, err, want)
	}
}
