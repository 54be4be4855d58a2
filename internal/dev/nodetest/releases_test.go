package nodetest_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestStartReportsDataUnreadableAfterRollback(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		store := memory.New()
		// start runs a release, and returns its warnings.
		start := func(release string, change func(*persistence.Type[int, int])) string {
			t.Helper()
			typ := persistence.NewType("account", func(n, by int) int { return n + by })
			change(typ)
			persistence.Query(typ, "sum", func(n, _ int) (int, error) { return n, nil })
			var log bytes.Buffer
			n, err := holdfast.Start(l.On(within(t, 30*time.Second)), holdfast.Config{
				Cluster: "bank", AppVersion: release, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Entities: []sharding.Entity{typ},
				Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
			})
			if err != nil {
				t.Fatal(err)
			}
			if err := n.Shutdown(within(t, 30*time.Second)); err != nil {
				t.Fatal(err)
			}
			return log.String()
		}
		first := func(t *persistence.Type[int, int]) { persistence.Event[int](t, "paid") }
		second := func(t *persistence.Type[int, int]) {
			persistence.EventVersion(t, "paid", 2, func(uint16, []byte) (int, error) { return 1, nil })
		}
		written := func(t *persistence.Type[int, int]) {
			second(t)
			persistence.WriteVersion(t, "paid", 1, func(int) ([]byte, error) { return []byte("1"), nil })
		}
		for _, tt := range []struct {
			release string
			change  func(*persistence.Type[int, int])
			want    string
		}{
			{"41", first, ""},
			{"42", written, ""},
			{"43", second, ""}, // 42 reads what it stores
			{"42", written, ""},
			{"41", first, ""},
			{"43", second, `previous="release 41" events="[paid of account, version 2]"`},
		} {
			got := start(tt.release, tt.change)
			if said := strings.Contains(got, "cannot read"); said != (tt.want != "") || !strings.Contains(got, tt.want) {
				t.Errorf("release %s: got warnings %q, want %q", tt.release, got, tt.want)
			}
		}
	})
}

// silentStore does not answer requests about releases.
type silentStore struct{ journal.Journal }

func (s silentStore) Unwrap() journal.Journal { return s.Journal }

func (s silentStore) ReadClaim(ctx context.Context, name string) (journal.Claim, error) {
	if strings.Contains(name, "releases/") {
		<-ctx.Done()
		return journal.Claim{}, context.Cause(ctx)
	}
	return s.Journal.ReadClaim(ctx, name)
}

func TestSlowReleaseRecordDoesNotBlockStart(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		began := time.Now()
		n, err := holdfast.Start(l.On(within(t, time.Hour)), holdfast.Config{
			Cluster: "bank", Journal: silentStore{memory.New()}, StoreTimeout: time.Second, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
			Entities: []sharding.Entity{newBank().accounts}, Logger: testLogger("silent"),
		})
		if took := time.Since(began); err != nil || took > time.Minute {
			t.Fatalf("got %v after %v, want a node after StoreTimeout", err, took)
		}
		if err := n.Shutdown(within(t, time.Minute)); err != nil {
			t.Error(err)
		}
	})
}
