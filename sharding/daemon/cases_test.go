package daemon_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/casetest"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// The rows of testdata/allocation.json come from the behaviour of Pekko; other
// rows of the same schema run when HOLDFAST_CASES names their directory. What
// docs/adr/0019 changes is asserted as ours: there are no revisions.
func TestIDsAreThoseOfTheRowsWithoutARevision(t *testing.T) {
	var file struct {
		Rows []struct {
			ID         string          `json:"id"`
			Op         string          `json:"op"`
			Entity     string          `json:"entity"`
			Configured int             `json:"configured"`
			Revision   int             `json:"revision"`
			Count      int             `json:"count"`
			Process    int             `json:"process"`
			Expect     json.RawMessage `json:"expect"`
		} `json:"sharded_daemon_process_ids"`
	}
	casetest.Read(t, "testdata", "allocation.json", &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found")
	}

	for _, row := range file.Rows {
		t.Run(row.ID, func(t *testing.T) {
			count := max(row.Configured, row.Count, 8)
			d := daemon.New(daemon.Config{Name: "worker", Count: count, Run: newRecorder().run})
			shardOf := d.Definition().ShardOf
			switch {
			case row.Op == "encode" && row.Revision == 0:
				if got, want := d.ID(row.Process), text(t, row.Expect); got != want {
					t.Errorf("got id %q, want %q", got, want)
				}
			case row.Op == "encode":
				if got := d.ID(row.Process); strings.Contains(got, "|") {
					t.Errorf("got id %q, want no revision in it", got)
				}
			case strings.Contains(row.Entity, "|"):
				if got, err := shardOf(row.Entity); err == nil {
					t.Errorf("got shard %d for %q, want that there is no such process", got, row.Entity)
				}
			case row.Op == "decode":
				var want struct{ Process, Count int }
				if err := json.Unmarshal(row.Expect, &want); err != nil {
					t.Fatal(err)
				}
				if got, err := shardOf(row.Entity); err != nil || got != want.Process || count != want.Count {
					t.Errorf("got process %d of %d, %v, want %d of %d", got, count, err, want.Process, want.Count)
				}
			default:
				t.Fatalf("got operation %q, want one that the test knows", row.Op)
			}
		})
	}
}

func text(t *testing.T, raw json.RawMessage) string {
	t.Helper()
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		t.Fatal(err)
	}
	return s
}
