package raftnet

import (
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

func TestOnlyClosedSnapshotsAreListed(t *testing.T) {
	var store raft.SnapshotStore = new(Snapshots)
	write := func(index uint64, data string) raft.SnapshotSink {
		sink, err := store.Create(1, index, 1, raft.Configuration{}, 1, nil)
		if err == nil {
			_, err = io.WriteString(sink, data)
		}
		if err != nil {
			t.Fatal(err)
		}
		return sink
	}

	older, good, canceled := write(5, "older"), write(10, "good"), write(20, "part")
	write(30, "unfinished")
	if err := errors.Join(good.Close(), good.Close(), older.Close(), canceled.Cancel(), canceled.Close()); err != nil {
		t.Fatal(err)
	}

	list, err := store.List()
	if err != nil || len(list) != 1 || list[0].Index != 10 || list[0].Size != 4 {
		t.Fatalf("got %d snapshots, %v, want only the one at index 10", len(list), err)
	}
	_, r, err := store.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); string(got) != "good" {
		t.Errorf("got %q, %v, want good", got, err)
	}
}
