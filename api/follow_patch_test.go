package api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// apply applies a JSON Patch as RFC 6902 says.
func apply(t *testing.T, doc any, ops []operation) any {
	t.Helper()
	for _, op := range ops {
		var value any
		if op.Op != "remove" {
			if err := json.Unmarshal(op.Value, &value); err != nil {
				t.Fatalf("%+v: %v", op, err)
			}
		}
		if op.Path == "" {
			doc = value
			continue
		}
		path := strings.Split(op.Path, "/")[1:]
		for i, p := range path {
			path[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(p)
		}
		doc = change(t, doc, path, op.Op, value)
	}
	return doc
}

func change(t *testing.T, in any, path []string, op string, value any) any {
	t.Helper()
	last := len(path) == 1
	switch in := in.(type) {
	case map[string]any:
		_, there := in[path[0]]
		switch {
		case !there && (!last || op != "add"):
			t.Fatalf("%s %v: there is no such field", op, path)
		case !last:
			in[path[0]] = change(t, in[path[0]], path[1:], op, value)
		case op == "remove":
			delete(in, path[0])
		default:
			in[path[0]] = value
		}
		return in
	case []any:
		i, err := strconv.Atoi(path[0])
		if err != nil || i < 0 || i > len(in) || (i == len(in) && (!last || op != "add")) {
			t.Fatalf("%s %v: there is no such element of %d", op, path, len(in))
		}
		switch {
		case !last:
			in[i] = change(t, in[i], path[1:], op, value)
		case op == "remove":
			return slices.Delete(in, i, i+1)
		case op == "add":
			return slices.Insert(in, i, value)
		default:
			in[i] = value
		}
		return in
	}
	t.Fatalf("%s %v in %v", op, path, in)
	return nil
}

func check(t *testing.T, before, after any) (size int) {
	t.Helper()
	a, _ := json.Marshal(before)
	b, _ := json.Marshal(after)
	ops := difference(a, b)
	var doc, want any
	_ = json.Unmarshal(a, &doc)
	_ = json.Unmarshal(b, &want)
	if got := apply(t, doc, ops); !reflect.DeepEqual(got, want) {
		t.Fatalf("from %s to %s: got %v by %+v", a, b, got, ops)
	}
	text, _ := json.Marshal(ops)
	return len(text)
}

func TestPatchReproducesNextReply(t *testing.T) {
	slowtest.Skip(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	var draw func(depth int) any
	draw = func(depth int) any {
		switch n := rnd.IntN(6); {
		case n < 2 && depth > 0:
			list := make([]any, rnd.IntN(8))
			for i := range list {
				list[i] = draw(depth - 1)
			}
			return list
		case n < 4 && depth > 0:
			fields := map[string]any{}
			for range rnd.IntN(6) {
				fields[[]string{"a", "b", "~", "/", "", "~1", "ä"}[rnd.IntN(7)]] = draw(depth - 1)
			}
			return fields
		case n == 4:
			return nil
		}
		return []any{1, 2, "x", "<", true}[rnd.IntN(5)]
	}
	for range 3000 {
		check(t, draw(4), draw(4))
	}
}

func TestPatchOfLargeReplyIsSmall(t *testing.T) {
	slowtest.Skip(t)
	type seat struct {
		Row, Number int
		Held        bool
	}
	seats := make([]seat, 20_000)
	for i := range seats {
		seats[i] = seat{i / 100, i % 100, i%7 == 0}
	}

	changed := slices.Clone(seats)
	changed[17].Held, changed[19_000].Held = true, true
	lines := make([]string, 200)
	for i := range lines {
		lines[i] = fmt.Sprint("line ", i)
	}

	words := make([]string, 5000) // most elements come again soon
	for i := range words {
		words[i] = []string{"free", "held", "sold"}[i*i%3]
	}
	held := slices.Clone(words)
	held[100], held[4000] = "held", "sold"
	for name, tt := range map[string]struct{ before, after any }{
		"two seats":         {seats, changed},
		"two of few words":  {words, held},
		"one less":          {seats, seats[1:]},
		"one before":        {seats[1:], seats},
		"the last 100":      {lines[10:110], lines[11:111]},
		"in a field":        {map[string]any{"at": 1, "seats": seats}, map[string]any{"at": 2, "seats": changed}},
		"some in the midst": {seats, slices.Delete(slices.Clone(seats), 5000, 5020)},
	} {
		if size := check(t, tt.before, tt.after); size > 1000 {
			t.Errorf("%s: got a patch of %d bytes, want at most 1000", name, size)
		}
	}
}

// A key that has not changed costs no more than decoding it twice.
func TestUnchangedKeysAreCheap(t *testing.T) {
	const keys = 1000
	seats := map[string]bool{}
	for i := range keys {
		seats["seat/"+strconv.Itoa(i)] = true
	}
	before, _ := json.Marshal(seats)
	seats["box"] = true
	after, _ := json.Marshal(seats)

	if n := testing.AllocsPerRun(3, func() { difference(before, after) }); n > 7*keys {
		t.Errorf("got %.0f allocations for %d keys, want at most 7 per key", n, keys)
	}
}
