//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

// These constants repeat the settings of the program histories.
const (
	historyShards     = 4
	historyKeepEvents = time.Second
)

// historySteps has a letter for each step: stay idle, add, erase, erase without a new event, and renew.
const historySteps = "iaezr"

// A history is an entity of the program histories. Its ID lists the steps that it takes.
type history struct {
	typ, id string
	sum     int
}

// The latest release loads the snapshots of this version after any three steps, with and without KeepEvents. So does this
// version after the rollback.
func TestSnapshotsLoadAtTheRelease(t *testing.T) {
	now, before := serviceOf(t, root, "histories"), serviceOf(t, latest(t).checkout(t), "histories")
	store := "sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	var histories []*history
	for _, typ := range []string{"whole", "pruned"} {
		for i := range 5 * 5 * 5 {
			histories = append(histories, &history{typ: typ, id: string([]byte{historySteps[i/25], historySteps[i/5%5], historySteps[i%5]})})
		}
	}

	run := func(program string, rounds ...int) {
		n := serve(t, program, "--store="+store)
		for _, h := range histories {
			h.send(t, n, "add", 0)
		}
		for _, round := range rounds {
			time.Sleep(historyKeepEvents) // the earlier events expire
			for _, h := range histories {
				h.takeStep(t, n, h.id[round])
			}
		}
		n.stop(t)
	}

	run(now, 0, 1, 2)
	requireSnapshotKinds(t, store, histories)
	checkStore(t, 0, before, store)
	run(before, 0)
	run(now, 1)
	run(before)
	checkStore(t, 0, now, store)
}

func (h *history) takeStep(t *testing.T, n *node, step byte) {
	t.Helper()
	switch step {
	case 'a':
		for range 4 {
			h.sum++
			h.send(t, n, "add", 1)
		}
	case 'e':
		h.sum = 100
		h.send(t, n, "erase", h.sum)
	case 'z':
		h.sum = 0
		h.send(t, n, "erase", h.sum)
	case 'r':
		h.sum += 1000
		h.send(t, n, "renew", h.sum)
	}
}

func (h *history) send(t *testing.T, n *node, method string, amount int) {
	t.Helper()
	got := mustExchange(t, fmt.Sprintf("%s/%s/%s/%s", n.api, h.typ, h.id, method), strconv.Itoa(amount))
	if got != strconv.Itoa(h.sum) {
		t.Errorf("%s/%s, %s %d: got the sum %s, want %d", h.typ, h.id, method, amount, got, h.sum)
	}
}

// requireSnapshotKinds fails unless the store has snapshots with a stamp, both with and without deleted events.
func requireSnapshotKinds(t *testing.T, url string, histories []*history) {
	t.Helper()
	store, err := open.Open(t.Context(), url, open.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // it was only read

	type kind struct{ stamped, deleted bool }
	counts := map[kind]int{}
	stamp := bytes.Repeat([]byte{0xff}, 6) // the start of the version 2⁴⁸−1; see docs/internals/formats.md
	for _, h := range histories {
		stream := journal.Stream{Shard: journal.Shard{Type: h.typ, Index: sharding.ShardOf(h.id, historyShards)}, ID: h.id}
		page, err := store.Read(t.Context(), stream, 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		snap, ok, err := store.Snapshot(t.Context(), stream)
		if err != nil {
			t.Fatal(err)
		}
		if ok && bytes.Contains(snap.Payload, []byte("Sum")) {
			counts[kind{bytes.HasPrefix(snap.Payload[1:], stamp), page.Forgotten > 0}]++
		}
	}

	t.Logf("snapshots: %+v", counts)
	for _, want := range []kind{{stamped: true}, {stamped: true, deleted: true}} {
		if counts[want] == 0 {
			t.Fatalf("got no snapshot of the kind %+v", want)
		}
	}
}
