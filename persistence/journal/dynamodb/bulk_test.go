package dynamodb

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal/internal/archivetest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestBulkOperations(t *testing.T) {
	f, from := newFake(), memory.New()
	s := f.open(t, nil)
	archivetest.Fill(t, from, "bank")
	archivetest.Copies(t, from, s, "bank")
	f.billed()
	page, scanErr := s.Bulk().Scan(t.Context(), "")
	limit, err := s.Bulk().Capacity(t.Context())
	if billed := f.billed().read; cmp.Or(scanErr, err) != nil || page.Units != billed || page.Items != limit.Items {
		t.Errorf("got %v units for %d items, %v; want %v for %d", page.Units, page.Items, cmp.Or(scanErr, err), billed, limit.Items)
	}
}

func TestUnprocessedKeysBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, nil)
		var requests []time.Time
		f.on(func(context.Context, string, any) error {
			requests = append(requests, time.Now())
			return nil
		}, nil)
		refs := make([]ref, fetchBatch)
		for i := range refs {
			refs[i] = ref{pk: fmt.Sprint("a/", i), at: origin()}
		}

		for len(requests) < 3 { // the table leaves keys unprocessed at random
			requests = nil
			if _, err := s.getItems(t.Context(), refs, "pk, sk"); err != nil {
				t.Fatal(err)
			}
		}

		if !requests[2].After(requests[0]) {
			t.Error("got immediate retries, want a backoff")
		}
	})
}
