//go:build postgres

package postgres_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// With long histories of several types, the planner would prefer a bitmap scan for the old revisions of a durable
// state. It does not mark dead index entries, so each write would visit all revisions since the last vacuum.
func TestStateWritesAvoidBitmapScans(t *testing.T) {
	schema := freshSchema(t)
	s, events := closing(t, open(t, postgres.Config{Schema: schema})), quoted(schema, "events")
	execSQL(t, `INSERT INTO `+events+` (type, pid, seq, generation, epoch, activation, ord, ts, shard, version, slice, event, payload)
		SELECT 'type' || n % 4, n % 200, n / 200 + 1, 1, 1, 1, n, 0, 0, 0, n % 8, 'e', repeat('x', 200)::bytea
		FROM generate_series(0, 119999) n`, "VACUUM ANALYZE "+events)

	plans, err := s.Plans(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"state", "state command", "fast forget", "forget"} {
		if plan := plans[name]; strings.Contains(plan, "Bitmap") || !strings.Contains(plan, "Index Scan using events_pkey") {
			t.Errorf("%s: got the plan\n%s\nwant plain scans of the primary key", name, plan)
		}
	}
}
