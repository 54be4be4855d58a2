package app

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

type wrappedJournal struct{ journal.Journal }

func (w wrappedJournal) Unwrap() journal.Journal { return w.Journal }

func TestDefaultJournalInContainer(t *testing.T) {
	inTask := func(_ *nodeFlags, c *holdfast.Config) { c.Task = &platform.Task{} }
	for _, tt := range []struct {
		name, kubernetes string
		// configure runs before the journal is opened, and setUp afterward.
		configure func(f *nodeFlags, c *holdfast.Config)
		setUp     func(c *holdfast.Config)
		warns     bool
	}{
		{name: "laptop"},
		{name: "task", configure: inTask, warns: true},
		{name: "pod that cannot read itself", kubernetes: "10.96.0.1", warns: true},
		{name: "dev in a pod", kubernetes: "10.96.0.1", configure: func(f *nodeFlags, _ *holdfast.Config) {
			f.Advertise, f.ContactPoints = loopback, List{"127.0.0.1:9002"}
		}},
		{name: "named file", kubernetes: "10.96.0.1", configure: func(f *nodeFlags, _ *holdfast.Config) {
			f.Journal = filepath.Join(string(f.Data), "own.db")
		}},
		{name: "store", kubernetes: "10.96.0.1", configure: func(f *nodeFlags, _ *holdfast.Config) {
			f.Store = open.FileURL(filepath.Join(string(f.Data), "own.db"))
		}},
		{name: "own journal", kubernetes: "10.96.0.1", configure: func(_ *nodeFlags, c *holdfast.Config) { c.Journal = memory.New() }},
		{name: "replaced in Setup", configure: inTask, setUp: func(c *holdfast.Config) { c.Journal = memory.New() }},
		{name: "wrapped in Setup", configure: inTask, setUp: func(c *holdfast.Config) { c.Journal = wrappedJournal{c.Journal} }, warns: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("KUBERNETES_SERVICE_HOST", tt.kubernetes)
			f := &nodeFlags{Data: Path(t.TempDir())}
			env := &Env{Config: &holdfast.Config{Logger: slog.New(slog.DiscardHandler)}}
			if tt.configure != nil {
				tt.configure(f, env.Config)
			}
			if err := f.openJournal(t.Context(), env, "shop.db"); err != nil {
				t.Fatal(err)
			}
			defer env.close() //nolint:errcheck // nothing was written
			opened := env.Config.Journal
			if tt.setUp != nil {
				tt.setUp(env.Config)
			}

			var log strings.Builder
			env.Config.Logger = slog.New(slog.NewTextHandler(&log, nil))
			if err := f.checkDefaultJournal(t.Context(), env, opened); err != nil {
				t.Errorf("without durable types: %v", err)
			}
			if got := strings.Contains(log.String(), "HOLDFAST_STORE and HOLDFAST_DISCOVERY"); got != tt.warns {
				t.Errorf("got the log %q, want a warning: %v", &log, tt.warns)
			}

			env.Config.Entities = []sharding.Entity{persistence.NewState[int]("account")}
			err := f.checkDefaultJournal(t.Context(), env, opened)
			if (err != nil) != tt.warns {
				t.Errorf("with a durable type: got %v, want an error: %v", err, tt.warns)
			}
		})
	}
}
