package shapes

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestConcurrentUpdates(t *testing.T) {
	store := memory.New()
	add := func(roles, field string) error {
		return Update(t.Context(), store, "account", func(r *Record) bool {
			return r.Add(roles, []shape.Value{{Name: "event", Paths: []string{field}}}, time.Now())
		})
	}
	var nodes sync.WaitGroup
	for i := range 30 {
		nodes.Go(func() {
			if err := add(fmt.Sprint(i%3), "amount"); err != nil {
				t.Error(err)
			}
		})
	}

	nodes.Wait()
	if r, err := Read(t.Context(), store, "account"); len(r.Services) != 3 || err != nil {
		t.Errorf("got %v, %v; want three services", r, err)
	}
	if add("0", strings.Repeat("x", maxRow)) == nil {
		t.Error("got no error for a record that is too large")
	}
	if r, err := Read(t.Context(), store, "account"); len(r.Services) != 0 || err != nil {
		t.Errorf("got %v, %v; want no outdated record", r, err)
	}
}

// The digest identifies the fields of an earlier release, so it must not depend on the version of Go.
func TestGoldenDigest(t *testing.T) {
	const text = goldentest.Text
	goldentest.Check(t, digest([]string{text}), "PSaxE3-h")
}
