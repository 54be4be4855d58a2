package requestlog_test

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

func openStore(t *testing.T, url string) open.Store {
	t.Helper()
	store, err := open.Wait(t.Context(), url, open.Config{Create: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}

// agree lets one writer per store race for the same names.
func agree(t *testing.T, stores ...journal.Journal) {
	t.Helper()
	got := make([][40]int, len(stores))
	var writers sync.WaitGroup
	for w, store := range stores {
		writers.Go(func() {
			log := requestlog.New(store, t.Name(), &admission.Gate{})
			for i := range got[w] {
				name := requestlog.Name{Text: "race"}.Child(i)
				put, err := requestlog.Put(t.Context(), log, name, w+1)
				read, found, readErr := requestlog.Get[int](t.Context(), log, name)
				got[w][i] = put
				if err != nil || readErr != nil || !found || read != put {
					t.Errorf("got %d, %v from Put and %d, %t, %v from Get", put, err, read, found, readErr)
				}
			}
		})
	}

	writers.Wait()
	for _, one := range got {
		if one != got[0] {
			t.Fatalf("got different values: %v", got)
		}
	}
}

func TestConcurrentPutsAgree(t *testing.T) {
	slowtest.Skip(t)
	shared := memory.New()
	agree(t, shared, shared, shared)
	url := "sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	agree(t, openStore(t, url), openStore(t, url), openStore(t, url))
}

func TestRecordsAreEncrypted(t *testing.T) {
	store, name := memory.New(), requestlog.Name{Text: "secret", Keep: true}
	if _, err := requestlog.Put(t.Context(), requestlog.New(store, "a", &admission.Gate{}), name, "secret"); err != nil {
		t.Fatal(err)
	}
	streams, _ := store.ListStreams(t.Context(), "", 0)
	page, err := store.ListCommands(t.Context(), streams.Streams[0], "", 0)
	c := page.Commands[0]
	if err != nil || c.Keep() != journal.KeepFor || strings.Contains(fmt.Sprint(streams, c.ID, string(c.Reply)), "secret") {
		t.Errorf("got %+v, %v, want an encrypted record that is kept", c, err)
	}
	if _, found, err := requestlog.Get[string](t.Context(), requestlog.New(store, "b", &admission.Gate{}), name); found || err != nil {
		t.Errorf("another cluster: got %t, %v, want no record", found, err)
	}
}

func TestRecordsSurviveExport(t *testing.T) {
	from, to, name := memory.New(), memory.New(), requestlog.Name{Text: "a"}
	if _, err := requestlog.Put(t.Context(), requestlog.New(from, "a", &admission.Gate{}), name, 1); err != nil {
		t.Fatal(err)
	}
	if report, err := archive.Verify(t.Context(), from); err != nil || len(report.Problems) > 0 {
		t.Errorf("got %+v, %v, want a sound store", report, err)
	}

	var file bytes.Buffer
	if _, err := archive.Export(t.Context(), from, &file, archive.Options{}); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Import(t.Context(), &file, to, archive.Options{}); err != nil {
		t.Fatal(err)
	}
	if got, err := requestlog.Put(t.Context(), requestlog.New(to, "a", &admission.Gate{}), name, 2); got != 1 || err != nil {
		t.Errorf("got %d, %v, want the imported record", got, err)
	}
}

// doubtful is a store whose first successful append reports an unknown outcome.
type doubtful struct {
	journal.Journal

	failed atomic.Bool
}

func (d *doubtful) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	results := d.Journal.Append(ctx, batch)
	if results[0].Err == nil && !d.failed.Swap(true) {
		results[0].Err = journal.ErrUnknown
	}
	return results
}

// sluggish is a store whose reads take a second.
type sluggish struct{ journal.Journal }

func (sluggish) Command(context.Context, journal.Stream, string) (journal.Command, bool, error) {
	time.Sleep(time.Second)
	return journal.Command{}, false, nil
}

// A backlog causes no rejection while no caller has run out of time.
func TestAdmitWithSlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := requestlog.New(sluggish{}, "a", &admission.Gate{})
		admit := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := log.Admit(ctx)
			return err
		}
		for _, tt := range []struct {
			backlog int
			want    sharding.Code
		}{{70, ""}, {400, ""}} {
			var readers sync.WaitGroup
			for range tt.backlog {
				readers.Go(func() {
					if _, _, err := requestlog.Get[int](t.Context(), log, requestlog.Name{}); err != nil {
						t.Error(err)
					}
				})
			}
			time.Sleep(1500 * time.Millisecond)
			if got := sharding.CodeOf(admit()); got != tt.want {
				t.Errorf("backlog of %d: got %q, want %q", tt.backlog, got, tt.want)
			}
			readers.Wait()
		}

		if err := admit(); err != nil {
			t.Error(err)
		}
	})
}

func TestPutWithFailingStore(t *testing.T) {
	store := memory.New()
	log := requestlog.New(&doubtful{Journal: store}, "a", &admission.Gate{})
	if got, err := requestlog.Put(t.Context(), log, requestlog.Name{}, 1); got != 1 || err != nil {
		t.Errorf("unknown outcome: got %d, %v, want 1", got, err)
	}
	_ = store.Close()
	if _, err := requestlog.Put(t.Context(), log, requestlog.Name{}, 1); sharding.CodeOf(err) != sharding.Unavailable {
		t.Errorf("closed store: got %v, want unavailable", err)
	}
}
