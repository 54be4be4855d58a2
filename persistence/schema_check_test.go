package persistence_test

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// paid is the event of the accounts whose state changes its shape here.
type paid struct{ Cents int64 }

// gobbed is a codec that knows nothing of JSON.
type gobbed struct{}

func (gobbed) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobbed) Unmarshal(b []byte, into any) error {
	return gob.NewDecoder(bytes.NewReader(b)).Decode(into)
}

// shuffled is a JSON codec that writes the members of an object in another order
// each time.
type shuffled struct{ turn *int }

func (s shuffled) Marshal(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	*s.turn++
	if parts := strings.Split(strings.Trim(string(b), "{}"), ","); err == nil && len(parts) == 2 {
		b = fmt.Appendf(nil, "{%s,%s}", parts[*s.turn%2], parts[(*s.turn+1)%2])
	}
	return b, err
}

func (shuffled) Unmarshal(b []byte, into any) error { return json.Unmarshal(b, into) }

// program is one release of a program: the shape of its state.
type program interface {
	// play runs payments of 1 cent at an entity, in the given epoch of its shard.
	play(t *testing.T, store journal.Journal, epoch uint64, payments int)
	// sum is the sum by the state as it is loaded, and how many events were read.
	sum(t *testing.T, store journal.Journal) (cents int64, read int)
}

type release1[S any] struct {
	apply func(S, paid) S
	total func(S) int64
	codec sharding.Codec
}

func (r release1[S]) typ() (*persistence.Type[S, paid], sharding.Method[int64, int64]) {
	t := persistence.NewType("account", r.apply)
	t.Codec, t.SnapshotEvery = r.codec, 10
	return t, persistence.Handle(t, "pay", func(_ S, cents int64) ([]paid, error) { return []paid{{cents}}, nil }, r.total)
}

func (r release1[S]) play(t *testing.T, store journal.Journal, epoch uint64, payments int) {
	t.Helper()
	typ, pay := r.typ()
	n := newNode(t, fmt.Sprint("node-", epoch), typ, store, epoch)
	for range payments {
		shardtest.MustAsk(t.Context(), t, pay, n, "a", 1)
	}
}

func (r release1[S]) sum(t *testing.T, store journal.Journal) (int64, int) {
	t.Helper()
	typ, _ := r.typ()
	counted := &faulty{Journal: store}
	got, err := typ.Load(t.Context(), counted, "a")
	if err != nil {
		t.Fatal(err)
	}
	return r.total(got.State), counted.read
}

type (
	flat    struct{ Balance int64 }
	renamed struct{ Cents int64 }
	grown   struct{ Balance, Payments int64 }
	nested  struct{ Money struct{ Balance int64 } }
	tagged  struct {
		Balance int64 `json:"balance,omitempty"`
	}
	retagged struct {
		Balance int64 `json:"cents,omitempty"`
	}
	counted struct {
		Balance  int64
		Payments int64 `json:"payments,omitempty"`
	}
	base    struct{ Balance int64 }
	derived struct {
		*base
		ByDay map[string]int64
	}
	// loose holds whatever there is, which JSON gives back as a float64.
	loose struct{ Any map[string]any }
	// spelled encodes itself.
	spelled struct{ cents int64 }
)

func (s spelled) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `{"sum":"%d cents"}`, s.cents), nil
}

func (s *spelled) UnmarshalJSON(b []byte) error {
	var v struct{ Sum string }
	if err := json.Unmarshal(b, &v); err != nil || v.Sum == "" {
		return err
	}
	_, err := fmt.Sscanf(v.Sum, "%d cents", &s.cents)
	return err
}

func (s *derived) UnmarshalJSON(b []byte) error {
	v := struct {
		Balance int64
		ByDay   map[string]int64
	}{}
	err := json.Unmarshal(b, &v)
	s.base, s.ByDay = &base{v.Balance}, v.ByDay
	return err
}

func TestIncompatibleSnapshotNeverZeroesState(t *testing.T) {
	turn := 0
	first := release1[flat]{apply: func(s flat, e paid) flat { s.Balance += e.Cents; return s }, total: func(s flat) int64 { return s.Balance }}
	with := func(c sharding.Codec) release1[flat] { r := first; r.codec = c; return r }
	second := release1[renamed]{apply: func(s renamed, e paid) renamed { s.Cents += e.Cents; return s }, total: func(s renamed) int64 { return s.Cents }}
	const huge = 1<<53 + 1
	for name, tt := range map[string]struct {
		before, after program
		replays       bool
	}{
		"the same":     {first, first, false},
		"renamed":      {first, second, true},
		"renamed back": {second, first, true},
		"added": {first, release1[grown]{
			apply: func(s grown, e paid) grown { s.Balance += e.Cents; s.Payments++; return s },
			total: func(s grown) int64 { return s.Payments },
		}, true},
		"moved": {first, release1[nested]{
			apply: func(s nested, e paid) nested { s.Money.Balance += e.Cents; return s },
			total: func(s nested) int64 { return s.Money.Balance },
		}, true},
		"renamed by its tag, and left out when empty": {
			release1[tagged]{apply: func(s tagged, e paid) tagged { s.Balance += e.Cents; return s }, total: func(s tagged) int64 { return s.Balance }},
			release1[retagged]{apply: func(s retagged, e paid) retagged { s.Balance += e.Cents; return s }, total: func(s retagged) int64 { return s.Balance }},
			true,
		},
		"added, and left out when empty": {first, release1[counted]{
			apply: func(s counted, e paid) counted { s.Balance += e.Cents; s.Payments++; return s },
			total: func(s counted) int64 { return s.Payments },
		}, true},
		"left out when empty, unchanged": {
			release1[counted]{apply: func(s counted, e paid) counted { s.Balance += e.Cents; return s }, total: func(s counted) int64 { return s.Balance }},
			release1[counted]{apply: func(s counted, e paid) counted { s.Balance += e.Cents; return s }, total: func(s counted) int64 { return s.Balance }},
			false,
		},
		"an encoding of its own": {first, release1[spelled]{
			apply: func(s spelled, e paid) spelled { s.cents += e.Cents; return s }, total: func(s spelled) int64 { return s.cents },
		}, true},
		"an encoding of its own, unchanged": {
			release1[spelled]{apply: func(s spelled, e paid) spelled { s.cents += e.Cents; return s }, total: func(s spelled) int64 { return s.cents }},
			release1[spelled]{apply: func(s spelled, e paid) spelled { s.cents += e.Cents; return s }, total: func(s spelled) int64 { return s.cents }},
			false,
		},
		"embedded by pointer, and a map": {first, release1[derived]{
			apply: func(s derived, e paid) derived {
				next := derived{&base{}, map[string]int64{"today": 1}}
				if s.base != nil {
					next.Balance = s.Balance
				}
				next.Balance += e.Cents
				return next
			},
			total: func(s derived) int64 { return s.Balance },
		}, true},
		"another codec, renamed":   {with(gobbed{}), release1[renamed]{apply: second.apply, total: second.total, codec: gobbed{}}, true},
		"another codec, unchanged": {with(gobbed{}), with(gobbed{}), false},
		"a codec with an order of its own": {
			release1[grown]{apply: func(s grown, e paid) grown { s.Balance += e.Cents; s.Payments++; return s }, total: func(s grown) int64 { return s.Payments }, codec: shuffled{&turn}},
			release1[grown]{apply: func(s grown, e paid) grown { s.Balance += e.Cents; s.Payments++; return s }, total: func(s grown) int64 { return s.Payments }, codec: shuffled{&turn}},
			false,
		},
		"a number that a float64 does not hold": {
			release1[loose]{apply: func(loose, paid) loose { return loose{map[string]any{"n": int64(huge)}} }, total: func(s loose) int64 { n, _ := s.Any["n"].(int64); return n - huge + 25 }},
			release1[loose]{apply: func(loose, paid) loose { return loose{map[string]any{"n": int64(huge)}} }, total: func(s loose) int64 { n, _ := s.Any["n"].(int64); return n - huge + 25 }},
			true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := memory.New()
			tt.before.play(t, store, 1, 25) // with a snapshot at event 20
			if got, read := tt.after.sum(t, store); got != 25 || (read >= 25) != tt.replays {
				t.Errorf("got %d after %d events, want 25, of all events: %v", got, read, tt.replays)
			}
		})
	}
}

func TestSnapshotMismatchIsLoggedOnce(t *testing.T) {
	store := memory.New()
	b := newBank()
	b.accounts.SnapshotEvery = 1
	n := newNode(t, "node-1", b.accounts, store, 1)
	for i := range 3 {
		b.mustDeposit(t, n, fmt.Sprint(i), 5, 5)
	}

	typ := persistence.NewType("account", func(s renamed, e Deposited) renamed { return renamed{s.Cents + int64(e.Amount)} })
	read := persistence.Query(typ, "read", func(s renamed, _ struct{}) (int64, error) { return s.Cents, nil })
	var log bytes.Buffer
	second := newNodeWith(t, "node-2", typ, store, 2, persistence.BindOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for i := range 3 {
		if got, err := read.Ask(t.Context(), second, fmt.Sprint(i), struct{}{}); err != nil || got != 5 {
			t.Fatalf("got %d %v, want 5", got, err)
		}
	}

	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "unknown_fields=Balance") || !strings.Contains(got, "new_fields=Cents") {
		t.Errorf("got the log %q, want one line that names both fields", got)
	}
}

// A snapshot whose events were deleted cannot be ignored, so it is either read or rejected.
func TestMismatchedSnapshotWithoutEvents(t *testing.T) {
	b, store, n := bankAtNode(t)
	b.mustDeposit(t, n, "a", 5, 5)
	claimed(t, store, journal.Shard{Type: "account", Index: n.shard("a")}, 2)("a", journal.Append{
		Expected: 1, Forget: true, Snapshot: &journal.Snapshot{Seq: 1, Payload: append([]byte{1, 0}, `{"Balance":5}`...)},
	})
	more := persistence.NewType("account", func(s grown, _ Deposited) grown { return s })
	if got, err := more.Load(t.Context(), store, "a"); err != nil || got.State.Balance != 5 {
		t.Errorf("with one field more: got %+v %v, want 5", got, err)
	}
	other := persistence.NewType("account", func(s renamed, _ Deposited) renamed { return s })
	if _, err := other.Load(t.Context(), store, "a"); !contains(err, "Balance", "Cents", "account/a") {
		t.Errorf("with another name: got %v, want an error that names entity and fields", err)
	}
}

func TestRenamedEventFieldIsRejected(t *testing.T) {
	store := memory.New()
	first := release1[flat]{apply: func(s flat, e paid) flat { s.Balance += e.Cents; return s }, total: func(s flat) int64 { return s.Balance }}
	first.play(t, store, 1, 3)
	type charged struct{ Amount int64 }
	typ := persistence.NewType("account", func(s flat, e charged) flat { s.Balance += e.Amount; return s })
	if _, err := typ.Load(t.Context(), store, "a"); !contains(err, "event 1", "Cents", "Amount", "EventVersion") {
		t.Errorf("got %v, want an error that names the event, both fields and the remedy", err)
	}

	// What is older was read by programs that had the field already.
	read := persistence.Query(typ, "read", func(s flat, _ struct{}) (int64, error) { return s.Balance, nil })
	n := newNodeWith(t, "node-2", typ, store, 2, persistence.BindOptions{Now: func() time.Time { return time.Now().Add(30 * 24 * time.Hour) }})
	if got, err := read.Ask(t.Context(), n, "a", struct{}{}); err != nil || got != 0 {
		t.Errorf("got %d %v, want it to be read as before", got, err)
	}

	// With one field more, and one less, nothing is lost.
	type more struct {
		Cents int64
		Note  string
	}
	wider := persistence.NewType("account", func(s flat, e more) flat { s.Balance += e.Cents; return s })
	if got, err := wider.Load(t.Context(), store, "a"); err != nil || got.State.Balance != 3 {
		t.Errorf("got %+v %v, want 3", got, err)
	}

	less := persistence.NewType("account", func(s flat, _ struct{}) flat { s.Balance++; return s })
	if got, err := less.Load(t.Context(), store, "a"); err != nil || got.State.Balance != 3 {
		t.Errorf("got %+v %v, want 3", got, err)
	}
}

func TestMismatchedTransferIsIgnored(t *testing.T) {
	b, store, n := bankAtNode(t)
	b.mustDeposit(t, n, "a", 5, 5)
	state := exportOf(t, n, "a")
	if state == nil {
		t.Fatal("got nothing handed over, want a state")
	}
	typ := persistence.NewType("account", func(s renamed, e Deposited) renamed { return renamed{s.Cents + int64(e.Amount)} })
	persistence.Query(typ, "read", func(s renamed, _ struct{}) (int64, error) { return s.Cents, nil })
	second := newNode(t, "node-2", typ, store, 2)
	if second.resume(t, "a", state) {
		t.Error("got the state used, want it to be loaded instead")
	}
}

// The first event omits the field, so only the second one shows that it was renamed.
func TestRenamedOmitemptyField(t *testing.T) {
	type before struct {
		Amount int `json:"amount,omitempty"`
	}
	type after struct {
		Cents int `json:"cents,omitempty"`
	}
	store := memory.New()
	events, err := persistence.NewType("till", func(int, before) int { return 0 }).EncodeEvents(before{}, before{70})
	if err != nil {
		t.Fatal(err)
	}

	shard := journal.Shard{Type: "till", Index: sharding.ShardOf("a", sharding.DefaultShards)}
	claimed(t, store, shard, 1)("a", journal.Append{Events: events, Time: time.Now()})
	tills := persistence.NewType("till", func(sum int, e after) int { return sum + e.Cents })
	if r, err := tills.Load(t.Context(), store, "a"); !contains(err, "event 2", "amount", "cents") {
		t.Errorf("got %d, %v; want an error that identifies the event and both fields", r.State, err)
	}
	if r, err := persistence.StateAt(t.Context(), tills, store, "a", time.Now()); !contains(err, "event 2", "amount", "cents") {
		t.Errorf("StateAt: got %d, %v; want the same error", r.State, err)
	}

	for _, err = range tills.Since(t.Context(), store, "a", 1) {
		break
	}
	if !contains(err, "event 2", "amount", "cents") {
		t.Errorf("Since: got %v, want the same error", err)
	}
}

// A field that was removed is no rename if other events have it next to the omitted one.
func TestHistoryWithRemovedField(t *testing.T) {
	type before struct {
		Coupon string
		Tip    int `json:",omitempty"`
	}
	type after struct {
		Tip int `json:",omitempty"`
	}
	store := memory.New()
	events, err := persistence.NewType("till", func(int, before) int { return 0 }).EncodeEvents(before{"x", 0}, before{"y", 3})
	if err != nil {
		t.Fatal(err)
	}

	shard := journal.Shard{Type: "till", Index: sharding.ShardOf("a", sharding.DefaultShards)}
	claimed(t, store, shard, 1)("a", journal.Append{Events: events, Time: time.Now()})
	tips := 0
	for rec, err := range persistence.NewType("till", func(int, after) int { return 0 }).History(t.Context(), store, "a", 0) {
		if err != nil {
			t.Fatal(err)
		}
		tips += rec.Event.Tip
	}

	if tips != 3 {
		t.Errorf("got %d in tips, want 3", tips)
	}
}

// Earlier releases stored events with an interface field, which JSON cannot decode.
// A new version of the event makes such an entity readable again.
func TestUpcastRecoversUnreadableEvent(t *testing.T) {
	type card struct{ Last4 string }
	type payment struct{ With card }
	store := memory.New()
	stored := journal.Event{Type: "payment", Version: 1, Payload: []byte(`{"With":{"Last4":"4242"}}`)}
	claimed(t, store, journal.Shard{Type: "till", Index: sharding.ShardOf("a", sharding.DefaultShards)}, 1)("a", journal.Append{Events: []journal.Event{stored}})
	tills := persistence.NewType("till", func(_ string, p payment) string { return p.With.Last4 })
	persistence.EventVersion(tills, "payment", 2, func(_ uint16, payload []byte) (p payment, err error) {
		err = json.Unmarshal(payload, &p)
		return p, err
	})
	if r, err := tills.Load(t.Context(), store, "a"); r.State != "4242" || err != nil {
		t.Errorf("got %q, %v; want 4242", r.State, err)
	}
}
