//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

const (
	benchStreams = 100_000
	benchShards  = 256
)

// BenchmarkAppend is the rate of durable appends to 100,000 streams chosen at
// random, next to the same server driven directly for as many callers: the same
// rows into tables of the same layout, grouped by one committer in the same way
// into INSERT … SELECT FROM unnest, without fences and checks. A second direct
// side writes the least: stream, number and payload under one primary key. The
// sides take turns; rows/commit tells that their groups are alike.
func BenchmarkAppend(b *testing.B) {
	for _, writers := range []int{1, 64, 512} {
		b.Run(fmt.Sprint("writers=", writers), func(b *testing.B) {
			schema := freshSchema(b)
			s := closing(b, open(b, postgres.Config{Schema: schema}))
			events, commands, least := drive(b, schema, directEvents, 3), drive(b, schema, directCommands, 1<<20), drive(b, schema, directLeast, 3)
			fill(b, schema)
			store := turns.Claim(b, s, "account", benchShards, benchStreams, 3)
			for b.Loop() {
				o := turns.Compare(b, turns.Pace{Rounds: 7, Turn: 500 * time.Millisecond},
					turns.Side{Name: "direct", Run: events.Run(b, writers)},
					turns.Side{Name: "store", Run: store.Run(b, writers, false)},
					turns.Side{Name: "direct, with command", Run: commands.Run(b, writers)},
					turns.Side{Name: "store, with command", Run: store.Run(b, writers, true), Of: 2},
					turns.Side{Name: "least", Run: least.Run(b, writers)})
				b.ReportMetric(o.Rate[0], "direct/s")
				b.ReportMetric(o.Rate[1], "appends/s")
				b.ReportMetric(o.Ratio[1], "of-direct")
				b.ReportMetric(o.Rate[3], "with-command/s")
				b.ReportMetric(o.Ratio[3], "with-command-of-direct")
				b.ReportMetric(o.Ratio[1]/o.Ratio[4], "of-least")
			}

			b.ReportMetric(events.Grouped(), "direct-rows/commit")
			b.ReportMetric(grouped(b, schema), "rows/commit")
			b.ReportMetric(0, "ns/op") // of no use: an iteration is a comparison
		})
	}
}

// grouped is the mean of the rows in a commit of the store.
func grouped(b *testing.B, schema string) (rows float64) {
	b.Helper()
	err := session(b).QueryRow(b.Context(), "SELECT count(*)::float8 / count(DISTINCT xid) FROM "+quoted(schema, "events")+" WHERE seq > 3").Scan(&rows)
	if err != nil {
		b.Fatal(err)
	}
	return rows
}

// fill gives every stream three events in all tables.
func fill(b *testing.B, schema string) {
	b.Helper()
	execSQL(b,
		"INSERT INTO "+quoted(schema, "events")+` (type, pid, seq, generation, epoch, activation, ord, ts, shard, version, slice, event, payload)
		SELECT 'account', 'tenant-a/' || lpad(n::text, 8, '0'), s, 1, 1, 1, n, 0, n % 256, 1, n % 64, 'opened', repeat('x', 200)::bytea
		FROM generate_series(1, 3) s, generate_series(0, 99999) n`,
		"INSERT INTO "+quoted(schema, directEvents)+" SELECT * FROM "+quoted(schema, "events"),
		"INSERT INTO "+quoted(schema, directLeast)+" SELECT pid, seq, payload FROM "+quoted(schema, "events"),
		"VACUUM ANALYZE "+quoted(schema, "events"), "VACUUM ANALYZE "+quoted(schema, directEvents), "VACUUM ANALYZE "+quoted(schema, directLeast))
}

// The tables that are written to directly. Commands go with events, as the
// store's do.
const (
	directEvents   = "direct"
	directCommands = "direct_command"
	directLeast    = "least"
)

// drive makes a table and a committer that inserts into it.
func drive(b *testing.B, schema, what string, last uint64) *turns.Direct {
	b.Helper()
	const columns = " (type, pid, seq, generation, epoch, activation, ord, ts, shard, version, slice, event, payload) " +
		"SELECT * FROM unnest($1::text[], $2::text[], $3::int8[], $4::int8[], $5::int8[], $6::int8[], $7::int8[], $8::int8[], " +
		"$9::int4[], $10::int4[], $11::int2[], $12::text[], $13::bytea[])"
	sql := "INSERT INTO " + quoted(schema, directEvents) + columns
	switch what {
	case directEvents:
		execSQL(b, "CREATE TABLE "+quoted(schema, what)+" (LIKE "+quoted(schema, "events")+" INCLUDING ALL)")
	case directCommands:
		execSQL(b, "CREATE TABLE "+quoted(schema, what)+" (LIKE "+quoted(schema, "command")+" INCLUDING ALL)")
		sql = "WITH e AS (" + sql + ") INSERT INTO " + quoted(schema, what) + " (type, pid, id, hash, reply, seq, ts) " +
			"SELECT * FROM unnest($1::text[], $2::text[], $14::text[], $15::bytea[], $16::bytea[], $3::int8[], $8::int8[])"
	default:
		execSQL(b, "CREATE TABLE "+quoted(schema, what)+` (pid text COLLATE "C" NOT NULL, seq bigint NOT NULL, payload bytea NOT NULL, PRIMARY KEY (pid, seq))`)
		sql = "INSERT INTO " + quoted(schema, what) + " SELECT * FROM unnest($1::text[], $2::int8[], $3::bytea[])"
	}

	conn := session(b)
	return turns.Drive(b, benchStreams, last, func(rows []turns.Row) error {
		_, err := conn.Exec(context.Background(), sql, columnsOf(what, rows)...)
		return err
	})
}

var benchPayload = make([]byte, turns.Payload)

func columnsOf(what string, rows []turns.Row) []any {
	var typ, pid, event, id []string
	var seq, one, ord, ts []int64
	var shard, version []int32
	var slice []int16
	var payload, hash, reply [][]byte
	for k, r := range rows {
		pid, seq, payload = append(pid, turns.ID(r.Stream)), append(seq, int64(r.Seq)), append(payload, benchPayload)
		if what == directLeast {
			continue
		}
		typ, one, ord, ts = append(typ, "account"), append(one, 1), append(ord, int64(k)+1), append(ts, time.Now().UnixNano())
		shard, version = append(shard, int32(r.Stream%benchShards)), append(version, 1)
		slice, event = append(slice, int16(r.Stream%journal.Slices)), append(event, "deposited")
		if what == directCommands {
			id, hash, reply = append(id, fmt.Sprint(r.Stream, "/", r.Seq)), append(hash, benchPayload[:16]), append(reply, []byte("ok"))
		}
	}

	switch args := []any{typ, pid, seq, one, one, one, ord, ts, shard, version, slice, event, payload}; what {
	case directLeast:
		return []any{pid, seq, payload}
	case directCommands:
		return append(args, id, hash, reply)
	default:
		return args
	}
}

// BenchmarkTakeover is the time of a claim while the old owner appends to many
// streams of the shard as fast as it can.
func BenchmarkTakeover(b *testing.B) {
	schema := freshSchema(b)
	old, next := closing(b, open(b, postgres.Config{Schema: schema})), closing(b, open(b, postgres.Config{Schema: schema}))
	const writers = 64
	var took []float64
	epoch := uint64(0)
	for b.Loop() {
		epoch++
		tok := claimed(b, old, 2*epoch)
		var wg sync.WaitGroup
		begun := make(chan struct{}, writers)
		for w := range writers {
			wg.Go(func() {
				id := fmt.Sprint(epoch, "/", w)
				for n := uint64(0); appendOne(b.Context(), old, adding(tok, id, n, "x")) == nil; n++ {
					if n == 5 {
						begun <- struct{}{}
					}
				}
			})
		}

		for range writers {
			<-begun
		}
		start := time.Now()
		claimed(b, next, 2*epoch+1)
		took = append(took, float64(time.Since(start).Microseconds())/1000)
		wg.Wait()
	}

	slices.Sort(took)
	b.ReportMetric(took[len(took)/2], "p50-ms")
	b.ReportMetric(took[len(took)*99/100], "p99-ms")
	b.ReportMetric(took[len(took)-1], "max-ms")
	b.ReportMetric(0, "ns/op")
}
