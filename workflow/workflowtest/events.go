package workflowtest

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// storedEvent is an event of an entity.
type storedEvent struct {
	by  sharding.Entity
	rec journal.Recorded
}

// String returns it as Go, if the type can decode it.
func (e storedEvent) String() string {
	if m := reflect.ValueOf(e.by).MethodByName("Decoder"); m.IsValid() {
		decode := m.Call(nil)[0] // func(journal.Recorded) (E, error)
		if out := decode.Call([]reflect.Value{reflect.ValueOf(e.rec)}); out[1].IsNil() {
			return valuediff.Text(out[0].Interface())
		}
	}
	return fmt.Sprintf("%s %s", e.rec.Type, e.rec.Payload)
}

// events returns the events of all entities other than workflows and limits.
func (k *Kit) events(t *testing.T) map[string][]storedEvent {
	t.Helper()
	out := map[string][]storedEvent{}
	for _, e := range k.entities {
		if _, ok := e.(workflows); ok {
			continue
		}
		if _, ok := e.(*workflow.Limit); ok { // a slot remains after a crash until it expires
			continue
		}
		typ := e.Definition().Name
		for _, ev := range k.tail(t, typ) {
			name := typ + "/" + ev.ID
			out[name] = append(out[name], storedEvent{e, ev.Recorded})
		}
	}
	return out
}

// tail returns all events of a type.
func (k *Kit) tail(t *testing.T, typ string) (all []journal.Tailed) {
	t.Helper()
	for slice := range journal.Slices {
		for after, more := journal.Offset(""), true; more; {
			page, err := k.store.Tail(context.Background(), journal.Slice{Type: typ, Index: slice}, after, 0)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, page.Events...)
			after, more = page.Next, page.More
		}
	}
	return all
}

func compareEvents(t *testing.T, want, got map[string][]storedEvent) {
	t.Helper()
	names := maps.Clone(want)
	maps.Copy(names, got)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if !slices.EqualFunc(want[name], got[name], sameEvent) {
			t.Errorf("%s got %d events:%s\nwant the events of the run without a crash:%s", name, len(got[name]), formatEvents(got[name]), formatEvents(want[name]))
		}
	}
}

func formatEvents(events []storedEvent) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "\n\t%v", e)
	}
	return b.String()
}

// aside is by how much the times in two events may differ: an entity has its own from
// Result.Now, and a crash takes time.
const aside = time.Hour

// sameEvent reports whether two events are equal, ignoring the times in them.
func sameEvent(a, b storedEvent) bool {
	x, y := string(a.rec.Payload), string(b.rec.Payload)
	if x == y || a.rec.Type != b.rec.Type {
		return a.rec.Type == b.rec.Type
	}
	moments := regexp.MustCompile(`"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]+(Z|[+-][0-9:]+)"`)
	if moments.ReplaceAllString(x, "") != moments.ReplaceAllString(y, "") {
		return false
	}
	before, after := moments.FindAllString(x, -1), moments.FindAllString(y, -1)
	return slices.EqualFunc(before, after, func(a, b string) bool {
		from, errFrom := time.Parse(`"`+time.RFC3339Nano+`"`, a)
		to, errTo := time.Parse(`"`+time.RFC3339Nano+`"`, b)
		return errFrom == nil && errTo == nil && to.Sub(from).Abs() <= aside
	})
}
