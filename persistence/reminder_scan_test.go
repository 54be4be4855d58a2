package persistence_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// readCounter counts the reads of one entity, and those among them that name the entity's shard.
type readCounter struct {
	*memory.Store

	id         string
	all, owned atomic.Int64
}

func (s *readCounter) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	if st.ID == s.id {
		s.all.Add(1)
		if st.Index == theShard.Shard {
			s.owned.Add(1)
		}
	}
	return s.Store.Read(ctx, st, after, limit)
}

// On DynamoDB, a read from a claimed shard writes a marker, so the scan would write to every entity.
func TestReminderScanDoesNotClaimEntities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), &readCounter{Store: memory.New(), id: "idle"}
		c, nodes := newCluster(t, o, store, store)
		c.assign(nodes[0])
		o.mustRemindIn(t, nodes[0], store.id, time.Second)
		pass(10 * time.Minute)
		store.all.Store(0)
		store.owned.Store(0)
		c.move(nodes[1])
		pass(10 * time.Minute)
		if store.all.Load() == 0 || store.owned.Load() != 0 {
			t.Errorf("got %d reads, %d of them as the owner; want some, and none as the owner", store.all.Load(), store.owned.Load())
		}
	})
}

// listCounter has no index of IDs. It lists two streams per page, and counts the scans and the pages.
type listCounter struct {
	journal.Journal

	scans, pages atomic.Int64
}

func (s *listCounter) ListStreams(ctx context.Context, after journal.Cursor, _ int) (journal.StreamPage, error) {
	s.pages.Add(1)
	if after == "" {
		s.scans.Add(1)
	}
	return s.Journal.ListStreams(ctx, after, 2)
}

// deployment runs one node at a time, with the version that the test chooses.
type deployment struct {
	*cluster

	store *listCounter
	// wrapped replaces store for new nodes, unless it is nil.
	wrapped journal.Journal
	bound   sharding.Entity

	mu    sync.Mutex
	hosts map[string]string
}

const scannedEntities = 40

// deploy starts a release whose entities have reminders in an hour.
func deploy(t *testing.T, version string) (*deployment, *agenda) {
	t.Helper()
	store := memory.New()
	a, d := newAgenda(1, 0, finishReminder), &deployment{store: &listCounter{Journal: store}}
	d.cluster, _ = newCluster(t, a)
	node := d.start(a, version)
	d.assign(node)
	for i := range scannedEntities {
		a.setIn(t, node, fmt.Sprint(i), "end", time.Hour)
	}
	return d, a
}

func finishReminder(context.Context, string) (time.Time, error) { return time.Time{}, nil }

func (d *deployment) start(a *agenda, version string) *shardtest.Node {
	d.setHosts(map[string]string{fmt.Sprint("node-", len(d.Nodes)): version})
	d.bound = a.BindStore(cmp.Or[journal.Journal](d.wrapped, d.store), persistence.BindOptions{Cluster: "shop", Hosts: func(string) map[string]string {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.hosts
	}})
	return d.Start(shardtest.Setup{Entities: []sharding.Entity{d.bound}})
}

func (d *deployment) setHosts(hosts map[string]string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hosts = hosts
}

func TestReminderScanRunsOnlyAfterChange(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for name, test := range slowtest.Sorted(map[string]struct {
		before, after string
		// rollback: a release that does not update the state of the scan has run in between.
		rollback bool
		scans    int64
	}{
		"same version":    {before: "1", after: "1"},
		"new version":     {before: "1", after: "2", scans: 1},
		"no version":      {scans: 1},
		"default version": {before: "0.0.0", after: "0.0.0", scans: 1},
		"rollback":        {before: "1", after: "1", rollback: true, scans: 1},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			synctest.Test(t, func(t *testing.T) {
				d, a := deploy(t, test.before)
				pass(3 * time.Minute)
				if n := d.store.scans.Swap(0); n != 1 {
					t.Fatalf("got %d scans after the first start, want 1", n)
				}
				if test.rollback {
					if _, err := journal.NoteRelease(t.Context(), d.store, "shop", journal.Release{Version: "0.9"}); err != nil {
						t.Fatal(err)
					}
				}
				d.move(d.start(a, test.after))
				pass(3 * time.Minute)
				if n, started := d.store.scans.Load(), d.Entities("account"); n != test.scans || started > 0 {
					t.Errorf("got %d scans and %d started entities, want %d and none", n, started, test.scans)
				}
			})
		})
	}
}

// An old node may write its own reminder times until it leaves.
func TestReminderScanAfterLastOldNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := deploy(t, "2")
		d.setHosts(map[string]string{"new": "2", "old": "1"})
		pass(2 * time.Minute)
		d.setHosts(map[string]string{"new": "2"})
		pass(2 * time.Minute)
		if n := d.store.scans.Load(); n != 2 {
			t.Errorf("got %d scans, want one during the update and one after it", n)
		}
	})
}

func TestReminderScanResumes(t *testing.T) {
	slowtest.Skip(t)
	for version, scans := range map[string]int64{"1": 1, "2": 2} {
		t.Run("version "+version, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, next := deploy(t, "1")
				pass(41 * time.Second)
				before, ok := persistence.ReminderScan(d.bound)
				if !ok || before.Checked < 10 || before.Checked >= scannedEntities-10 {
					t.Fatalf("got the progress %+v (%v), want about half of the entities", before, ok)
				}
				if version != "1" {
					next = newAgenda(1, 55*time.Minute, finishReminder)
				}

				d.move(d.start(next, version))
				pass(32 * time.Second)
				after, ok := persistence.ReminderScan(d.bound)
				if !ok || after.Checked < before.Checked || !after.Started.Equal(before.Started) || after.Again != (scans == 2) {
					t.Errorf("got the progress %+v (%v) after %+v", after, ok, before)
				}

				pass(5 * time.Minute)
				const pages = scannedEntities/2 + 2 // with the index, and a page that is repeated
				if _, running := persistence.ReminderScan(d.bound); running || d.store.scans.Load() != scans || d.store.pages.Load() > scans*pages {
					t.Errorf("got %d scans with %d pages, running: %v; want %d scans", d.store.scans.Load(), d.store.pages.Load(), running, scans)
				}

				for i := range scannedEntities {
					if ran := len(next.callsOf(fmt.Sprint(i), "end")) == 1; ran != (version != "1") {
						t.Errorf("the reminder of entity %d ran: %v", i, ran)
					}
				}
			})
		})
	}
}

// The stored state of a finished scan is changed, as if another executable had written it.
func TestReminderScanWithNewExecutable(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		d, a := deploy(t, "1")
		pass(2 * time.Minute)
		const name = journal.Reserved + "reminder-scan/account"
		row, err := d.store.ReadClaim(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}

		row.Owner = strings.Replace(row.Owner, `"binary":"`, `"binary":"other`, 1)
		if _, _, err := d.store.SwapClaim(t.Context(), name, row.Version, row); err != nil {
			t.Fatal(err)
		}
		for want := int64(2); want <= 3; want++ { // the version is unreliable, so each new node counts
			d.move(d.start(a, "1"))
			pass(2 * time.Minute)
			if n := d.store.scans.Load(); n != want {
				t.Errorf("got %d scans, want %d", n, want)
			}
		}
	})
}

// billedStore is a store whose pages each cost 100 units and pass 5,000 items, most of them events.
type billedStore struct{ *listCounter }

func (s billedStore) Bulk() bulk.Access {
	return bulk.Access{
		Capacity: func(context.Context) (bulk.Capacity, error) {
			return bulk.Capacity{Items: 5000 * (scannedEntities/2 + 1), Units: 50}, nil
		},
		Scan: func(ctx context.Context, after journal.Cursor) (bulk.Scanned, error) {
			page, err := s.ListStreams(ctx, after, 0)
			return bulk.Scanned{StreamPage: page, Items: 5000, Units: 100}, err
		},
	}
}

func TestReminderScanPacedByCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := deploy(t, "1")
		d.wrapped = billedStore{d.store}
		next := newAgenda(1, 55*time.Minute, finishReminder)
		d.move(d.start(next, "2"))
		pass(time.Minute)
		early, running := persistence.ReminderScan(d.bound)
		for ; running; _, running = persistence.ReminderScan(d.bound) {
			pass(time.Second)
		}
		// The pages cost 2,100 units, and the entities 2,080.
		if took := time.Since(early.Started); took < 78*time.Second || took > 88*time.Second || time.Since(early.Finishes).Abs() > 8*time.Second {
			t.Errorf("the scan took %v, and its estimate was off by %v; want about 83 s", took, time.Since(early.Finishes))
		}

		pass(5 * time.Minute)
		for i := range scannedEntities {
			if n := len(next.callsOf(fmt.Sprint(i), "end")); n != 1 {
				t.Errorf("the reminder of entity %d ran %d times, want once", i, n)
			}
		}
	})
}
