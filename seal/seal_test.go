package seal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

const address = "eve@example.com"

func must[T any](tb testing.TB) func(v T, err error) T {
	tb.Helper()
	return func(v T, err error) T {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
		return v
	}
}

type resident struct {
	Name string
	Mail seal.Sealed
}

// service keeps the addresses of people sealed, and mails them.
type service struct {
	people   *persistence.Type[resident, resident]
	register sharding.Method[resident, resident]
	read     sharding.Method[struct{}, resident]
	mails    *workflow.Type[string, seal.Sealed]
	mailed   func(address string)
}

func newService(keys *seal.Keys) *service {
	s := &service{people: persistence.NewType("resident", func(_, e resident) resident { return e }), mailed: func(string) {}}
	s.people.SnapshotEvery = 1
	same := func(r resident) resident { return r }
	s.register = persistence.Handle(s.people, "register", func(_, r resident) ([]resident, error) { return []resident{r}, nil }, same)
	s.read = persistence.Query(s.people, "read", func(r resident, _ struct{}) (resident, error) { return r, nil })
	s.mails = workflow.New("mail", func(ctx context.Context, w *workflow.Run, id string) (seal.Sealed, error) {
		r, err := s.read.Ask(ctx, w, id, struct{}{})
		if err != nil {
			return seal.Sealed{}, err
		}
		_, err = workflow.Step(ctx, w, "mail", func(ctx context.Context) (struct{}, error) {
			to, err := seal.Open[string](ctx, keys, r.Mail)
			if err == nil {
				s.mailed(to)
			}
			return struct{}{}, err
		})
		return r.Mail, err
	})
	return s
}

// The address goes through an event, a snapshot, replies, a workflow and an export.
func TestOpenFailsAfterKeyErasure(t *testing.T) {
	vault := memory.New()
	keys := seal.New(seal.InJournal(vault), seal.Config{})
	elsewhere := seal.New(seal.InJournal(vault), seal.Config{})
	s := newService(keys)
	var mailed []string
	s.mailed = func(to string) { mailed = append(mailed, to) }
	kit := workflowtest.New(t, s.people, s.mails)
	ctx := t.Context()

	mail := must[seal.Sealed](t)(seal.Seal(ctx, keys, "eve", address))
	must[resident](t)(s.register.Ask(sharding.CommandID(ctx, "c1"), kit, "eve", resident{"Eve", mail}))
	got := must[seal.Sealed](t)(s.mails.Run(ctx, kit, "m1", "eve"))
	if len(mailed) != 1 || mailed[0] != address || must[string](t)(seal.Open[string](ctx, elsewhere, got)) != address {
		t.Errorf("mailed to %q, want the address", mailed)
	}

	var export bytes.Buffer
	store := kit.Journal()
	if f := must[archive.Footer](t)(archive.Export(ctx, store, &export, archive.Options{Force: true})); f.Events < 3 {
		t.Errorf("exported %+v, want all events", f)
	}
	if left := persistencetest.Find(t, address, kit.Journal(), bytes.NewReader(export.Bytes())); len(left) > 0 {
		t.Errorf("in the clear: %q", left)
	}

	if err := keys.Erase(ctx, "eve"); err != nil {
		t.Fatal(err)
	}
	for name, copied := range map[string]seal.Sealed{"the first one": mail, "that of the workflow": got, "that of the entity": must[resident](t)(s.read.Ask(ctx, kit, "eve", struct{}{})).Mail} {
		if text, err := seal.Open[string](ctx, keys, copied); !errors.Is(err, seal.ErrErased) || text != "" {
			t.Errorf("%s: got %q, %v, want ErrErased", name, text, err)
		}
	}

	if _, err := s.mails.Run(ctx, kit, "m2", "eve"); !errors.Is(err, seal.ErrErased) || len(mailed) != 1 {
		t.Errorf("another mail: got %v, and %d were sent, want ErrErased", err, len(mailed))
	}
	if _, err := seal.Seal(ctx, keys, "eve", address); !errors.Is(err, seal.ErrErased) {
		t.Errorf("sealed again: got %v, want ErrErased", err)
	}
	if err := keys.Erase(ctx, "eve"); err != nil {
		t.Errorf("erased again: got %v", err)
	}
	if err := keys.Erase(ctx, "somebody"); err != nil {
		t.Errorf("somebody without a key: got %v", err)
	}
}

func TestOtherNodesForgetAKeyInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vault := memory.New()
		keys, elsewhere := seal.New(seal.InJournal(vault), seal.Config{}), seal.New(seal.InJournal(vault), seal.Config{})
		never := seal.New(seal.InJournal(vault), seal.Config{CacheFor: -1})
		mail := must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "eve", address))
		time.Sleep(30 * time.Second)
		for _, k := range []*seal.Keys{elsewhere, never} {
			must[string](t)(seal.Open[string](t.Context(), k, mail))
		}
		if err := keys.Erase(t.Context(), "eve"); err != nil {
			t.Fatal(err)
		}
		if _, err := seal.Open[string](t.Context(), never, mail); !errors.Is(err, seal.ErrErased) {
			t.Errorf("without a cache: got %v, want ErrErased", err)
		}

		time.Sleep(seal.DefaultCacheFor)
		if _, err := seal.Open[string](t.Context(), elsewhere, mail); !errors.Is(err, seal.ErrErased) {
			t.Errorf("after a minute: got %v, want ErrErased", err)
		}
	})
}

func TestModifiedSealedValueDoesNotOpen(t *testing.T) {
	keys := seal.New(seal.InJournal(memory.New()), seal.Config{MaxCached: 1})
	mail := must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "eve", address))
	bob := must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "bob", address))
	if bytes.Equal(mail.Data, bob.Data) {
		t.Error("two people have the same bytes for the same address")
	}

	refused := func(what string, s seal.Sealed) {
		t.Helper()
		if got, err := seal.Open[string](t.Context(), keys, s); !errors.Is(err, seal.ErrUnreadable) || got != "" {
			t.Errorf("%s: got %q, %v, want ErrUnreadable", what, got, err)
		}
	}
	refused("given to bob", seal.Sealed{Of: "bob", Data: mail.Data})
	refused("of nobody who has a key", seal.Sealed{Of: "carl", Data: mail.Data})
	refused("without data", seal.Sealed{Of: "eve"})
	for i := range mail.Data {
		changed := bytes.Clone(mail.Data)
		changed[i] ^= 1
		refused(fmt.Sprint("changed at ", i), seal.Sealed{Of: "eve", Data: changed})
		refused(fmt.Sprint("cut at ", i), seal.Sealed{Of: "eve", Data: mail.Data[:i]})
	}

	if _, err := seal.Open[int](t.Context(), keys, mail); !errors.Is(err, seal.ErrUnreadable) || bytes.Contains([]byte(err.Error()), []byte("example")) {
		t.Errorf("as a number: got %v, want ErrUnreadable without the value", err)
	}
	if got, err := seal.Open[string](t.Context(), keys, seal.Sealed{}); got != "" || err != nil {
		t.Errorf("no value: got %q, %v, want nothing", got, err)
	}
	if _, err := seal.Seal(t.Context(), keys, "", address); err == nil {
		t.Error("a value of nobody was sealed")
	}
}

func TestRepeatedCommandWithSealedValueRunsOnce(t *testing.T) {
	vault := memory.New()
	s := newService(nil)
	kit := persistencetest.New(t, s.people)
	for range 2 { // the caller, and the caller after a restart
		keys := seal.New(seal.InJournal(vault), seal.Config{})
		mail := must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "eve", address))
		must[resident](t)(s.register.Ask(sharding.CommandID(t.Context(), "c1"), kit, "eve", resident{"Eve", mail}))
	}
	if got := kit.State("eve").Seq; got != 1 {
		t.Errorf("it ran %d times, want once", got)
	}
}

func TestConcurrentCallersShareOneKey(t *testing.T) {
	for name, vault := range map[string]journal.Journal{"memory": memory.New(), "file": openFile(t, filepath.Join(t.TempDir(), "keys.db"))} {
		t.Run(name, func(t *testing.T) {
			sealed := make([]seal.Sealed, 8)
			var wg sync.WaitGroup
			for i := range sealed {
				wg.Go(func() {
					keys := seal.New(seal.InJournal(vault), seal.Config{})
					var err error
					if sealed[i], err = seal.Seal(t.Context(), keys, "eve", address); err != nil {
						t.Error(err)
					}
				})
			}

			wg.Wait()
			for i := range sealed {
				if !bytes.Equal(sealed[i].Data, sealed[0].Data) {
					t.Errorf("number %d has another key than number 0", i)
				}
			}
		})
	}
}

func TestOldValuesOpenAfterTheKeyWasRotated(t *testing.T) {
	vault := memory.New()
	keys, elsewhere := seal.New(seal.InJournal(vault), seal.Config{}), seal.New(seal.InJournal(vault), seal.Config{})
	var all []seal.Sealed
	for i := range 3 {
		all = append(all, must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "eve", address)))
		if i > 0 && bytes.Equal(all[i].Data, all[i-1].Data) {
			t.Error("the new key is the old one")
		}
		for n, s := range all {
			if got, err := seal.Open[string](t.Context(), elsewhere, s); got != address || err != nil {
				t.Errorf("with %d keys, value %d: got %q, %v", i+1, n, got, err)
			}
		}
		if err := keys.Rotate(t.Context(), "eve"); err != nil {
			t.Fatal(err)
		}
	}
}

func openFile(tb testing.TB, path string) *sqlite.Store {
	tb.Helper()
	s := must[*sqlite.Store](tb)(sqlite.Open(tb.Context(), sqlite.Config{Path: path}))
	tb.Cleanup(func() { _ = s.Close() })
	return s
}

// FuzzOpen gives Open what a damaged or hostile store may have.
func FuzzOpen(f *testing.F) {
	keys := seal.New(seal.InJournal(memory.New()), seal.Config{})
	mail := must[seal.Sealed](f)(seal.Seal(f.Context(), keys, "eve", address))
	f.Add("eve", mail.Data)
	f.Add("eve", []byte{1, 0})
	f.Add("bob", []byte{1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Add("", []byte{2})
	f.Fuzz(func(t *testing.T, of string, data []byte) {
		got, err := seal.Open[string](t.Context(), keys, seal.Sealed{Of: of, Data: data})
		switch sealed := of == "eve" && bytes.Equal(data, mail.Data); {
		case sealed && (got != address || err != nil):
			t.Errorf("got %q, %v, want the address", got, err)
		case !sealed && (got != "" || (err == nil && len(data)+len(of) > 0)):
			t.Errorf("got %q, %v for what was never sealed", got, err)
		}
	})
}

func BenchmarkSealAndOpen(b *testing.B) {
	keys := seal.New(seal.InJournal(memory.New()), seal.Config{})
	for b.Loop() {
		mail := must[seal.Sealed](b)(seal.Seal(b.Context(), keys, "eve", address))
		must[string](b)(seal.Open[string](b.Context(), keys, mail))
	}
}

// The keys are backed up like any other journal, which is why backups of them must not live for long.
func TestKeysAreBackedUpLikeAnyJournal(t *testing.T) {
	vault, restored := memory.New(), memory.New()
	keys := seal.New(seal.InJournal(vault), seal.Config{})
	mail := must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "eve", address))
	gone := must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "adam", address))
	if err := keys.Erase(t.Context(), "adam"); err != nil {
		t.Fatal(err)
	}
	if r := must[archive.Report](t)(archive.Verify(t.Context(), vault)); len(r.Problems) > 0 {
		t.Errorf("the store has problems: %v", r.Problems)
	}

	var backup bytes.Buffer
	must[archive.Footer](t)(archive.Export(t.Context(), vault, &backup, archive.Options{}))
	if err := keys.Erase(t.Context(), "eve"); err != nil {
		t.Fatal(err)
	}

	must[archive.Footer](t)(archive.Import(t.Context(), &backup, restored, archive.Options{}))
	keys = seal.New(seal.InJournal(restored), seal.Config{})
	if got, err := seal.Open[string](t.Context(), keys, mail); got != address || err != nil {
		t.Errorf("eve, whose key was erased after the backup: got %q, %v, want the address", got, err)
	}
	if got, err := seal.Open[string](t.Context(), keys, gone); !errors.Is(err, seal.ErrErased) {
		t.Errorf("adam, whose key was erased before: got %q, %v, want ErrErased", got, err)
	}
	must[seal.Sealed](t)(seal.Seal(t.Context(), keys, "carl", address))
}

// erasesDuringLoad is a store that calls erase after it has read the keys.
type erasesDuringLoad struct {
	seal.Store

	erase func()
}

func (s *erasesDuringLoad) Load(ctx context.Context, of string) ([][]byte, error) {
	keys, err := s.Store.Load(ctx, of)
	s.erase()
	return keys, err
}

func TestEraseDuringLoad(t *testing.T) {
	store := &erasesDuringLoad{Store: seal.InJournal(memory.New())}
	sealed := must[seal.Sealed](t)(seal.Seal(t.Context(), seal.New(store.Store, seal.Config{}), "eve", address))
	keys := seal.New(store, seal.Config{})
	store.erase = func() {
		if err := keys.Erase(t.Context(), "eve"); err != nil {
			t.Error(err)
		}
	}
	_, _ = seal.Open[string](t.Context(), keys, sealed) // concurrent with Erase, so it may succeed
	if got, err := seal.Open[string](t.Context(), keys, sealed); !errors.Is(err, seal.ErrErased) {
		t.Errorf("got %q, %v; want ErrErased", got, err)
	}
}

func TestOpenWithChangedType(t *testing.T) {
	ctx, keys := t.Context(), seal.New(seal.InJournal(memory.New()), seal.Config{})
	sealed := must[seal.Sealed](t)(seal.Seal(ctx, keys, "customer-17", struct{ Name, Mail string }{"Eve", address}))

	got, err := seal.Open[struct{ Name, Email string }](ctx, keys, sealed)
	if !errors.Is(err, seal.ErrUnreadable) || got.Name != "" || strings.Contains(err.Error(), address) {
		t.Errorf("renamed field: got %+v, %v; want ErrUnreadable without the value", got, err)
	}
	if _, err := seal.Open[struct{ Name, Mail, Phone string }](ctx, keys, sealed); err != nil {
		t.Errorf("added field: %v", err)
	}
	if _, err := seal.Open[struct{ Name string }](ctx, keys, sealed); err != nil {
		t.Errorf("removed field: %v", err)
	}
}
