package dynamodb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestPositionsAreNumbersInOrder(t *testing.T) {
	list := []position{{}, {0, 7}, {1, 0}, {1, 1}, {1, maxSub}, {2, 0}, {10, 0}, {math.MaxUint64, maxSub}}
	for i, p := range list {
		got, err := parsePosition(p.number())
		if err != nil || got != p {
			t.Errorf("%+v: got %+v %v from %s", p, got, err, p.number())
		}
		if i > 0 && (list[i-1].compare(p) >= 0 || !less(list[i-1].number(), p.number())) {
			t.Errorf("%+v: is not after %+v", p, list[i-1])
		}
	}

	for _, bad := range []string{"", "x", "-1", "1x000000000", "1.5"} {
		if p, err := parsePosition(bad); err == nil {
			t.Errorf("%q: got %+v, want an error", bad, p)
		}
	}

	if got, want := origin().after(3), (position{4, 0}); got != want {
		t.Errorf("after three events: got %+v, want %+v", got, want)
	}
	if got, want := origin().after(0), (position{1, 1}); got != want {
		t.Errorf("after an item without events: got %+v, want %+v", got, want)
	}
}

func TestHintsForgetTheOldestAndNeverGoBack(t *testing.T) {
	h := newHints(2)
	at := func(seq uint64) *head { return &head{at: position{seq: seq}} }
	h.put("a", at(5))
	h.put("a", at(4))
	if got := h.get("a"); got == nil || got.at.seq != 5 {
		t.Errorf("got %+v, want 5", got)
	}

	h.put("b", at(1))
	h.get("a")
	h.put("c", at(1))
	if h.get("b") != nil || h.get("a") == nil || h.get("c") == nil || h.order.Len() != 2 {
		t.Errorf("the one that was not used for longest should be gone")
	}

	h.drop("a")
	h.drop("x")
	if h.get("a") != nil {
		t.Error("a is still there")
	}
}

func TestConfigReportsEveryProblemAtOnce(t *testing.T) {
	err := Config{
		Table: "a b", Endpoint: "localhost:8000", Concurrency: -1, AttemptTimeout: -1, Patience: -2, Hints: -1,
	}.Validate()
	for _, field := range []string{"Table", "Endpoint", "Concurrency", "AttemptTimeout", "Patience", "Hints"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want it to name %s", err, field)
		}
	}

	if err := (Config{Table: "bank", Patience: time.Second}).Validate(); err == nil || !strings.Contains(err.Error(), "Patience is 1s") {
		t.Errorf("got %v, want it to compare Patience with AttemptTimeout", err)
	}
	if err := (Config{Table: "bank"}).Validate(); err != nil {
		t.Errorf("defaults: %v", err)
	}
	if err := (Capacity{Read: 1, IndexWrite: -1}).Validate(); err == nil || !strings.Contains(err.Error(), "both") || !strings.Contains(err.Error(), "negative") {
		t.Errorf("got %v, want both problems", err)
	}
}

func TestParseURL(t *testing.T) {
	c, err := ParseURL("dynamodb://my-bank.v1?region=eu-west-1&endpoint=http%3A%2F%2F127.0.0.1:8000&fence=activation&tail=off&retention=30d")
	want := Config{Table: "my-bank.v1", Region: "eu-west-1", Endpoint: "http://127.0.0.1:8000", FenceAtActivation: true, NoTail: true, Retention: 720 * time.Hour}
	if err != nil || !reflect.DeepEqual(c, want) {
		t.Errorf("got %+v %v, want %+v", c, err, want)
	}
	if c, err := ParseURL("dynamodb://bank?endpoint=http://localhost:8000"); err != nil || c.Endpoint != "http://localhost:8000" {
		t.Errorf("got %+v %v", c, err)
	}

	for _, bad := range []string{
		"", "bank", "postgres://bank", "dynamodb://bank/x", "dynamodb://?region=a", "dynamodb://bank?regoin=a",
		"dynamodb://bank?tail=on", "dynamodb://bank?endpoint=x", "dynamodb://user:pass@bank", "dynamodb://bank?a=%zz", "dynamodb://ba%zz",
		"dynamodb://bank?retention=30", "dynamodb://bank?retention=0s",
	} {
		if c, err := ParseURL(bad); err == nil {
			t.Errorf("%q: got %+v, want an error", bad, c)
		}
	}
}

func TestForeignTableIsRejected(t *testing.T) {
	want := createInput("t", Capacity{Read: 3, Write: 5, IndexWrite: 7})
	if got := *want.GlobalSecondaryIndexes[0].ProvisionedThroughput; *got.ReadCapacityUnits != 3 || *got.WriteCapacityUnits != 7 || want.BillingMode != types.BillingModeProvisioned {
		t.Errorf("got capacity %d/%d, want 3/7", *got.ReadCapacityUnits, *got.WriteCapacityUnits)
	}
	good := func() *types.TableDescription {
		return &types.TableDescription{
			KeySchema: want.KeySchema, AttributeDefinitions: want.AttributeDefinitions,
			LocalSecondaryIndexes:  []types.LocalSecondaryIndexDescription{{IndexName: aws.String(indexCommand), KeySchema: want.LocalSecondaryIndexes[0].KeySchema}},
			GlobalSecondaryIndexes: []types.GlobalSecondaryIndexDescription{{IndexName: aws.String(indexPending), KeySchema: want.GlobalSecondaryIndexes[0].KeySchema}},
		}
	}
	if problem := schemaDifference(good(), want); problem != "" {
		t.Errorf("our own table: %s", problem)
	}

	for says, change := range map[string]func(d *types.TableDescription){
		"key":               func(d *types.TableDescription) { d.KeySchema = d.KeySchema[:1] },
		"attribute sk":      func(d *types.TableDescription) { d.AttributeDefinitions = d.AttributeDefinitions[:1] },
		"local index":       func(d *types.TableDescription) { d.LocalSecondaryIndexes = nil },
		"index pending":     func(d *types.TableDescription) { d.GlobalSecondaryIndexes[0].KeySchema = d.KeySchema },
		"global index pend": func(d *types.TableDescription) { d.GlobalSecondaryIndexes[0].IndexName = aws.String("x") },
	} {
		d := good()
		change(d)
		if problem := schemaDifference(d, want); !strings.Contains(problem, says) {
			t.Errorf("got %q, want it to say %q", problem, says)
		}
	}
}

// The error for a damaged item identifies the event.
func TestDamagedItemFailsItsStream(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	for _, a := range []journal.Append{adds(tok, "a", 0, "1"), adds(tok, "a", 1, "2"), adds(tok, "a", 2, "3"), adds(tok, "b", 0, "1")} {
		must(t, s, a)
	}

	items := f.logs[streamKey(stream("a"))]
	const second, last = "2000000000", "3000000000"
	for _, tt := range []struct {
		name, item, attribute string
		value                 types.AttributeValue
		seq                   uint64
	}{
		{"events that are torn", second, attrPacked, bin([]byte{packVersion, 200}), 2},
		{"a count that is none", last, attrCount, str("x"), 0},
		{"events of the last item that are torn", last, attrPacked, bin([]byte{packVersion, 200}), 3},
		{"no token", last, attrGeneration, nil, 0},
		{"a number of forgotten events that is none", last, attrForgotten, str("-1"), 0},
		{"no item", second, "", nil, 1}, // from event 1 on
	} {
		good := items[tt.item]
		items[tt.item] = maps.Clone(good)
		switch {
		case tt.attribute == "":
			delete(items, tt.item)
		case tt.value == nil:
			delete(items[tt.item], tt.attribute)
		default:
			items[tt.item][tt.attribute] = tt.value
		}

		_, err := s.Read(t.Context(), stream("a"), 0, 0)
		e, ok := errors.AsType[*journal.CorruptError](err)
		if !ok || e.Stream.Type != "account" || e.Stream.ID != "a" || e.Seq != tt.seq || errors.Is(err, journal.ErrUnavailable) {
			t.Errorf("%s: got %v, want that account/a is damaged at %d", tt.name, err, tt.seq)
		}
		if page, err := s.Read(t.Context(), stream("b"), 0, 0); err != nil || len(page.Events) != 1 {
			t.Errorf("%s: the other stream: got %d events %v, want 1", tt.name, len(page.Events), err)
		}
		items[tt.item] = good
	}
}

// TestReplacingStateCostsTwoWrites: what was forgotten earlier is
// not looked at again.
func TestReplacingStateCostsTwoWrites(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	replace := func(s *Store, n uint64) {
		t.Helper()
		a := adds(tok, "a", n, fmt.Sprint("state ", n+1))
		a.Forget = true
		a.Command = &journal.Command{ID: fmt.Sprint("c", n), Reply: []byte("r")}
		must(t, s, a)
	}
	const times = 40
	for n := range uint64(times) {
		replace(s, n)
		if got, want := f.counted(), map[string]int{"PutItem": 1, "UpdateItem": 1, "GetItem": 1, "Query": 1}; n > 1 && !maps.Equal(got, want) {
			t.Fatalf("replacement %d took %v, want %v", n, got, want)
		}
	}

	// The next owner, who knows nothing, looks at the last replacement only.
	from := ""
	f.on(func(_ context.Context, op string, in any) error {
		if q, ok := in.(*sdk.QueryInput); ok && q.ExpressionAttributeValues[":from"] != nil && q.ExpressionAttributeValues[":end"] != nil {
			from = text(q.ExpressionAttributeValues[":from"])
		}
		return nil
	}, nil)
	next := f.open(t, nil)
	tok = claim(t, next, 2)
	page, err := next.Read(t.Context(), stream("a"), 0, 0)
	if err != nil || page.Forgotten != times-1 || len(page.Events) != 1 {
		t.Fatalf("got %+v %v, want the last state", page, err)
	}
	if want := (position{seq: times - 1}).number(); from != want {
		t.Errorf("the next owner looks from %q on, want %q", from, want)
	}

	replace(next, times)
	full := 0
	for _, item := range f.logs[streamKey(stream("a"))] {
		if item[attrPacked] != nil {
			full++
		}
	}

	if full != 1 {
		t.Errorf("got %d items with contents, want 1", full)
	}
}

func FuzzUnpackEvents(f *testing.F) {
	f.Add(packEvents(nil), uint64(0))
	f.Add(packEvents([]journal.Event{{Type: "a", Version: 3, Payload: []byte("x")}, {Type: "b"}}), uint64(2))
	f.Add([]byte{packVersion, 255, 255, 255, 255, 255}, uint64(1))
	f.Add([]byte{}, uint64(1<<40))
	f.Fuzz(func(t *testing.T, packed []byte, count uint64) {
		events, err := unpackEvents(packed, count)
		if err != nil {
			return
		}
		if uint64(len(events)) != count {
			t.Fatalf("got %d events, want %d", len(events), count)
		}

		again, err := unpackEvents(packEvents(events), count)
		if err != nil || len(again) != len(events) {
			t.Fatalf("got %v %v, want %v", again, err, events)
		}
		for i := range events {
			if again[i].Type != events[i].Type || again[i].Version != events[i].Version || !bytes.Equal(again[i].Payload, events[i].Payload) {
				t.Fatalf("got %+v, want %+v", again[i], events[i])
			}
		}
	})
}

func FuzzUnpackRefs(f *testing.F) {
	f.Add(packRefs(nil))
	f.Add(packRefs([]ref{{"account/a", position{7, 1}, 2}, {"account/b", position{1, 0}, 1}}))
	f.Add([]byte{packVersion, 3, 'a'})
	f.Fuzz(func(t *testing.T, packed []byte) {
		refs, err := unpackRefs(packed)
		if err != nil {
			return
		}
		again, err := unpackRefs(packRefs(refs))
		if err != nil || len(again) != len(refs) {
			t.Fatalf("got %v %v, want %v", again, err, refs)
		}
		for i := range refs {
			if again[i] != refs[i] {
				t.Fatalf("got %v, want %v", again[i], refs[i])
			}
		}
	})
}
