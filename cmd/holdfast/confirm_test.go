package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// The command in the error of a waiting value lets it continue. A mistake in the command changes nothing.
func TestJournalConfirm(t *testing.T) {
	url := open.FileURL(filepath.Join(t.TempDir(), "journal.db"))
	store, err := open.Open(t.Context(), url, open.Config{Create: true})
	mustSucceed(t, err)
	defer func() { mustSucceed(t, store.Close()) }()
	mustSucceed(t, shapes.Update(t.Context(), store, "order", func(r *shapes.Record) bool { return r.Announce(nil, time.Now()) }))

	check := func() error {
		checker := shapes.Checker{Cache: new(shapes.Cache), Store: store}
		return checker.Check(t.Context(), shapes.Unknown{Type: "order", Value: "paid", StoredAt: time.Now(), Fields: []string{"items.*.rebate"}})
	}
	waits := check()
	if waits == nil {
		t.Fatal("the value does not wait")
	}
	_, confirmation, _ := strings.Cut(waits.Error(), "holdfast journal confirm STORE ")

	for want, args := range map[string][]string{
		`no recorded fields of type "oder"`: {confirmation, "oder/paid:Discount=-"},
		"must have the form":                {confirmation, "Discount"},
		"a confirmation is required":        {""},
	} {
		code, _, errOut := play(append([]string{"journal", "confirm", url}, args...)...)
		if code != exitUsage || !strings.Contains(errOut, want) || check() == nil {
			t.Errorf("%q: got the exit code %d and %q, want %d, %q and no change", args, code, errOut, exitUsage, want)
		}
	}

	code, out, errOut := play("journal", "confirm", url, confirmation)
	if code != 0 || out != "confirmed order/paid:items.*.rebate=-\n" || check() != nil {
		t.Errorf("got the exit code %d, %q and %v", code, out+errOut, check())
	}
}

// A view's confirmation must have its exact name, and can be repeated.
func TestJournalConfirmView(t *testing.T) {
	url := open.FileURL(filepath.Join(t.TempDir(), "journal.db"))
	store, err := open.Open(t.Context(), url, open.Config{Create: true})
	mustSucceed(t, err)
	defer func() { mustSucceed(t, store.Close()) }()
	mustSucceed(t, shapes.Update(t.Context(), store, "order", func(r *shapes.Record) bool {
		r.Readers = []string{"report"}
		return r.Announce(nil, time.Now())
	}))

	for _, step := range []struct {
		name          string
		code, readers int
	}{
		{"reprot", exitUsage, 1},
		{"report/v1", exitUsage, 1},
		{"report", 0, 0},
		{"report", 0, 0},
	} {
		code, _, errOut := play("journal", "confirm", url, "order/outside-reader:"+step.name+"=-")
		record, err := shapes.Read(t.Context(), store, "order")
		mustSucceed(t, err)
		if code != step.code || len(record.Readers) != step.readers {
			t.Errorf("%s: got the exit code %d and readers %q, want %d and %d", step.name, code, record.Readers, step.code, step.readers)
		}
		if code != 0 && !strings.Contains(errOut, `waits for ["report"]`) {
			t.Errorf("%s: got %q, want the correct name", step.name, errOut)
		}
	}
}
