// Package projectiontest contains the conformance tests for projection.View. Import it only if
// you implement your own View:
//
//	func TestView(t *testing.T) {
//		projectiontest.Run(t, func(t *testing.T) projection.View[*sql.Tx] { … })
//	}
package projectiontest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// Run runs the conformance tests against the views that open returns. The tests use
// projection names that start with "suite", so the view's store must not contain data under
// such names. If open is called more than once in a test, the views must share one store.
func Run[Tx any](t *testing.T, open func(t *testing.T) projection.View[Tx]) {
	t.Helper()
	for _, tt := range []struct {
		name string
		run  func(t *testing.T, name string, v projection.View[Tx])
	}{
		{"a claim starts empty and resumes where the last one stopped", testClaim[Tx]},
		{"an older claim and an older token are refused", testSuperseded[Tx]},
		{"a failed update changes nothing", testFailedUpdate[Tx]},
		{"a stuck slice is reported, skipped on request, and cleared by progress", testStuck[Tx]},
		{"versions are apart, and the newest that switched is active", testVersions[Tx]},
		{"concurrent switches all get a result", testSwitches[Tx]},
		{"of overlapping owners the newest moves on, and no position is lost", testRace[Tx]},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.run(t, "suite-"+strings.ReplaceAll(tt.name, " ", "-")[:20], open(t))
		})
	}
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func claim[Tx any](t *testing.T, v projection.View[Tx], k projection.Key, generation, epoch uint64) projection.Row {
	t.Helper()
	row, err := v.Claim(testContext(t), k, generation, epoch, "node-1")
	must(t, err)
	if row.Key != k || row.Owner != "node-1" || !row.Token.Granted() || row.Token.Generation != generation || row.Token.Epoch != epoch {
		t.Fatalf("got row %+v, want one of %s for %d/%d", row, k, generation, epoch)
	}
	return row
}

func positionAt(n uint64) projection.Position {
	return projection.Position{
		Offset: journal.Offset(fmt.Sprint("o-", n)), Events: n, Skipped: n / 10, CaughtUp: n%2 == 0, EventTime: time.Unix(int64(n), 5).UTC(),
		Last:     projection.Handled{Entity: fmt.Sprint("e/", n), Seq: n, Token: journal.Token{Generation: n << 40, Epoch: n, Activation: 1}},
		Restored: time.Unix(int64(n), 7).UTC(),
	}
}

func wantPosition(t *testing.T, got, want projection.Position) {
	t.Helper()
	if !got.EventTime.Equal(want.EventTime) {
		t.Errorf("got event time %v, want %v", got.EventTime, want.EventTime)
	}
	got.EventTime, want.EventTime = time.Time{}, time.Time{}
	if got != want {
		t.Errorf("got position %+v, want %+v", got, want)
	}
}

func wantSuperseded(t *testing.T, err error) {
	t.Helper()
	if _, ok := errors.AsType[*projection.SupersededError](err); !ok {
		t.Errorf("got %v, want a SupersededError", err)
	}
}

func testClaim[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	k := projection.Key{Name: name, Version: 1, Slice: 3}
	row := claim(t, v, k, 1, 7)
	wantPosition(t, row.Position, projection.Position{})
	if row.Stuck != nil || row.Skip != nil {
		t.Errorf("got %+v, want nothing stuck", row)
	}

	must(t, v.Update(testContext(t), k, row.Token, row.Position, positionAt(2), nil))
	must(t, v.Update(testContext(t), k, row.Token, positionAt(2), positionAt(21), nil))
	again := claim(t, v, k, 1, 7)
	if again.Token.Compare(row.Token) <= 0 {
		t.Errorf("got token %+v after %+v, want a newer one", again.Token, row.Token)
	}

	wantPosition(t, again.Position, positionAt(21))
	rows, err := v.Rows(testContext(t), name, 1)
	must(t, err)
	if len(rows) != 1 || rows[0].Key != k || rows[0].Updated.IsZero() {
		t.Fatalf("got rows %+v, want the one", rows)
	}
	wantPosition(t, rows[0].Position, positionAt(21))
}

func testSuperseded[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	k := projection.Key{Name: name, Version: 1}
	old := claim(t, v, k, 1, 7)
	must(t, v.Update(testContext(t), k, old.Token, old.Position, positionAt(1), nil))
	now := claim(t, v, k, 1, 8)
	ran := false
	wantSuperseded(t, v.Update(testContext(t), k, old.Token, positionAt(1), positionAt(2), nil))
	_, err := v.Report(testContext(t), k, old.Token, projection.Stuck{Entity: "a", Seq: 1, Type: "x", Cause: "c", Since: time.Unix(1, 0), Attempts: 1})
	wantSuperseded(t, err)
	must(t, v.Update(testContext(t), k, now.Token, positionAt(1), positionAt(3), func(context.Context, Tx) error { ran = true; return nil }))
	if !ran {
		t.Error("the update's function did not run")
	}

	for _, older := range [][2]uint64{{1, 7}, {0, 9}} {
		_, err := v.Claim(testContext(t), k, older[0], older[1], "node-2")
		wantSuperseded(t, err)
	}
	next := claim(t, v, k, 2, 1) // a new generation starts its epochs again
	wantPosition(t, next.Position, positionAt(3))
	wantSuperseded(t, v.Update(testContext(t), k, now.Token, positionAt(3), positionAt(4), nil))
}

func testFailedUpdate[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	k := projection.Key{Name: name, Version: 1}
	row := claim(t, v, k, 1, 1)
	cause := errors.New("no")
	if err := v.Update(testContext(t), k, row.Token, row.Position, positionAt(1), func(context.Context, Tx) error { return cause }); !errors.Is(err, cause) {
		t.Fatalf("got %v, want the function's error", err)
	}
	again := claim(t, v, k, 1, 1)
	wantPosition(t, again.Position, projection.Position{})
	must(t, v.Update(testContext(t), k, again.Token, again.Position, positionAt(1), nil))
}

func testStuck[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	k := projection.Key{Name: name, Version: 2, Slice: 63}
	id := projection.EventID{Entity: "älice", Seq: 5}
	if err := v.Skip(testContext(t), k, id); !errors.Is(err, projection.ErrNotStuck) {
		t.Errorf("skip before the slice started: got %v, want ErrNotStuck", err)
	}

	row := claim(t, v, k, 1, 1)
	must(t, v.Update(testContext(t), k, row.Token, row.Position, positionAt(4), nil))
	if err := v.Skip(testContext(t), k, id); !errors.Is(err, projection.ErrNotStuck) {
		t.Errorf("skip of a slice that is not stuck: got %v, want ErrNotStuck", err)
	}

	want := projection.Stuck{
		Entity: "älice", Seq: 5, Type: "deposited", After: positionAt(4).Offset, Cause: "it broke\n" + strings.Repeat("x", 1000),
		Since: time.Unix(9, 0).UTC(), Attempts: 3,
	}
	got, err := v.Report(testContext(t), k, row.Token, want)
	must(t, err)
	if got.Stuck == nil || !reflect.DeepEqual(*got.Stuck, want) || got.Skip != nil {
		t.Fatalf("got %+v of row %+v, want %+v and no order", got.Stuck, got, want)
	}
	if err := v.Skip(testContext(t), k, projection.EventID{Entity: "älice", Seq: 6}); !errors.Is(err, projection.ErrNotStuck) {
		t.Errorf("skip of another event: got %v, want ErrNotStuck", err)
	}

	must(t, v.Skip(testContext(t), k, id))
	rows, err := v.Rows(testContext(t), name, 2)
	must(t, err)
	if len(rows) != 1 || rows[0].Stuck == nil || rows[0].Skip == nil || *rows[0].Skip != id {
		t.Fatalf("got rows %+v, want the order in the one", rows)
	}

	again := claim(t, v, k, 1, 2) // the order still exists for the next process
	got, err = v.Report(testContext(t), k, again.Token, want)
	must(t, err)
	if got.Skip == nil || *got.Skip != id {
		t.Fatalf("got %+v, want the order", got)
	}

	must(t, v.Update(testContext(t), k, again.Token, again.Position, positionAt(5), nil))
	rows, err = v.Rows(testContext(t), name, 2)
	must(t, err)
	if rows[0].Stuck != nil || rows[0].Skip != nil {
		t.Errorf("got %+v, want nothing stuck after progress", rows[0])
	}
}

func testVersions[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	for version, want := range []int{0, 1} { // 0 only reads
		got, err := v.Switch(testContext(t), name, version)
		must(t, err)
		if got != want {
			t.Errorf("switch to %d: got %d active, want %d", version, got, want)
		}
	}

	one := claim(t, v, projection.Key{Name: name, Version: 1}, 1, 5)
	two := claim(t, v, projection.Key{Name: name, Version: 2}, 1, 4)
	must(t, v.Update(testContext(t), one.Key, one.Token, one.Position, positionAt(1), nil))
	must(t, v.Update(testContext(t), two.Key, two.Token, two.Position, positionAt(2), nil))
	for version, want := range map[int]projection.Position{1: positionAt(1), 2: positionAt(2)} {
		rows, err := v.Rows(testContext(t), name, version)
		must(t, err)
		if len(rows) != 1 || rows[0].Version != version {
			t.Fatalf("version %d: got rows %+v, want its own", version, rows)
		}
		wantPosition(t, rows[0].Position, want)
	}

	for _, s := range []struct{ to, want int }{{3, 3}, {2, 3}, {0, 3}} {
		got, err := v.Switch(testContext(t), name, s.to)
		must(t, err)
		if got != s.want {
			t.Errorf("switch to %d: got %d active, want %d", s.to, got, s.want)
		}
	}

	if got, err := v.Switch(testContext(t), name+"-other", 0); err != nil || got != 0 {
		t.Errorf("another projection: got %d active, %v, want none", got, err)
	}
}

// testSwitches: several processes catch up at the same time.
func testSwitches[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	ctx := testContext(t)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if got, err := v.Switch(ctx, name, 1); got != 1 || err != nil {
				t.Errorf("got %d active, %v, want 1", got, err)
			}
		})
	}
	wg.Wait()
}

// testRace: owners with growing epochs overlap. Each moves the position by one until it is refused. The final
// position includes every acknowledged step.
func testRace[Tx any](t *testing.T, name string, v projection.View[Tx]) {
	const owners, steps = 12, 15
	k := projection.Key{Name: name, Version: 1}
	ctx := testContext(t)
	var mu sync.Mutex
	acknowledged, last := uint64(0), uint64(0)
	var wg sync.WaitGroup
	for epoch := range uint64(owners) {
		wg.Go(func() {
			row, err := v.Claim(ctx, k, 1, epoch+1, fmt.Sprint("node-", epoch))
			if _, ok := errors.AsType[*projection.SupersededError](err); ok {
				return
			}
			if err != nil {
				t.Errorf("claim: %v", err)
				return
			}

			now := row.Position
			for range steps {
				to := positionAt(now.Events + 1)
				err := v.Update(ctx, k, row.Token, now, to, nil)
				if _, ok := errors.AsType[*projection.SupersededError](err); ok {
					return
				}
				if err != nil {
					t.Errorf("update: %v", err)
					return
				}
				now = to
				mu.Lock()
				acknowledged++
				last = max(last, to.Events)
				mu.Unlock()
			}
		})
	}

	wg.Wait()
	rows, err := v.Rows(ctx, name, 1)
	must(t, err)
	if len(rows) != 1 || rows[0].Events != last || rows[0].Events != acknowledged {
		t.Fatalf("got rows %+v, want all %d acknowledged steps, the last of them %d", rows, acknowledged, last)
	}
}
