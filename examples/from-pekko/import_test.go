package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"database/sql"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// report holds an account's balance, address and statement according to the Pekko service.
type report struct {
	Balance int64
	Address string
	Lines   []struct {
		Seq int
		Line
	}
}

func readReports(path string) (reports map[string]report) {
	if err := json.Unmarshal(faulttest.Must(os.ReadFile(path)), &reports); err != nil {
		panic(err)
	}
	return reports
}

// compare checks an account and its statement against Pekko's report.
func (want report) compare(tb testing.TB, id string, account Account, holder Customer, lines []Line) {
	if holder.Address != want.Address {
		tb.Errorf("%s: got the address %q, want %q", id, holder.Address, want.Address)
	}

	var sum int64
	for _, l := range lines {
		sum += l.Cents
	}
	if account.Balance != want.Balance || sum != want.Balance {
		tb.Errorf("%s: got the balance %d and a statement over %d, want %d", id, account.Balance, sum, want.Balance)
	}

	if len(want.Lines) > 0 && want.Lines[0].Seq > 1 && len(lines) > 0 {
		lines = lines[1:] // the balance that was carried over
	}
	var wanted []Line
	for _, l := range want.Lines {
		wanted = append(wanted, l.Line)
	}
	if !slices.Equal(lines, wanted) {
		tb.Errorf("%s: got the statement\n%v\nwant\n%v", id, lines, wanted)
	}
}

// openDump loads the output of "pg_dump --column-inserts" into SQLite.
func openDump(ctx context.Context, dir string) *sql.DB {
	source := faulttest.Must(sqlite.OpenView(ctx, filepath.Join(dir, "pekko.db")))
	source.SetMaxOpenConns(1) // only this connection has the schema
	dump := strings.ReplaceAll(string(faulttest.Must(os.ReadFile("testdata/journal.sql"))), `'\x`, "x'")
	faulttest.Must(source.ExecContext(ctx, `
		ATTACH ':memory:' AS public;
		CREATE TABLE public.event_journal (ordering, persistence_id, sequence_number, deleted, writer, write_timestamp, adapter_manifest,
			event_ser_id, event_ser_manifest, event_payload, meta_ser_id, meta_ser_manifest, meta_payload);
		CREATE TABLE public.snapshot (persistence_id, sequence_number, created, snapshot_ser_id, snapshot_ser_manifest, snapshot_payload,
			meta_ser_id, meta_ser_manifest, meta_payload);
		CREATE TABLE public.durable_state (global_offset, persistence_id, revision, state_payload, state_serial_id, state_serial_manifest,
			tag, state_timestamp);`+dump))
	return source
}

func TestImportEqualsPekko(t *testing.T) {
	reports := readReports("testdata/report.json")
	var statements *projection.Projection[Event, *sql.Tx]
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Start: reports["a0"].Lines[0].Time.Add(time.Hour)}
	cfg.Setup = func(ctx context.Context, env *holdfasttest.Env) error {
		opened, view, err := env.OpenView(ctx)
		statements = newStatements(view)
		db, env.Config.Entities = opened, []sharding.Entity{accounts, customers, transfers, statements}
		return err
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		ctx, node := c.Context(), c.Node(0)
		source := openDump(ctx, c.TempDir())
		defer func() { _ = source.Close() }()
		for _, isFirst := range []bool{true, false} {
			events := faulttest.Must(persistence.Import(ctx, c, accounts, read(ctx, source, selectAccounts, nil, convertAccount)))
			states := faulttest.Must(persistence.Import(ctx, c, customers, read(ctx, source, selectCustomers, nil, convertCustomer)))
			if (events > 0) != isFirst || (states > 0) != isFirst {
				c.Fatalf("added %d events and %d states; the first import: %v", events, states, isFirst)
			}
		}

		for id, want := range reports {
			if err := statements.Await(ctx, node, id); err != nil {
				c.Fatal(err)
			}
			account, holder := faulttest.Must(balance.Ask(ctx, c, id, struct{}{})), faulttest.Must(profile.Ask(ctx, c, id, struct{}{}))
			want.compare(c, id, account, holder, faulttest.Must(statement(ctx, c, id, struct{}{})))
		}

		// The imported accounts are ordinary ones.
		faulttest.Must(transfers.Run(ctx, c, "t1", Transfer{From: "a0", To: "a1", Cents: 5}))
		for id, change := range map[string]int64{"a0": -5, "a1": 5} {
			if got := faulttest.Must(balance.Ask(ctx, c, id, struct{}{})).Balance; got != reports[id].Balance+change {
				c.Errorf("%s after a transfer: got %d, want %d", id, got, reports[id].Balance+change)
			}
		}
	})
}

func TestConvert(t *testing.T) {
	encode := func(fields map[string]any) []byte { return faulttest.Must(cbor.Marshal(fields)) }
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	faulttest.Must(w.Write(encode(map[string]any{"cents": 7, "text": "large"})))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		manifest string
		payload  []byte
		want     Event // nil for an error
	}{
		{"Account$Withdrawn#2", compressed.Bytes(), Withdrawn{7, "large"}},
		{"Account$Withdrawn", encode(map[string]any{"cents": 3, "purpose": "rent"}), Withdrawn{3, "rent"}},
		{"Account$Credited", encode(map[string]any{"euros": 2, "text": ""}), Deposited{Cents: 200}},
		{"Account$Deposited", encode(map[string]any{"cents": 1, "currency": "USD"}), nil},
		{"Account$Closed", encode(nil), nil},
	} {
		if got, err := convertAccount(tt.manifest, tt.payload); (err != nil) != (tt.want == nil) || (err == nil && got != tt.want) {
			t.Errorf("%s %q: got %v, %v, want %v", tt.manifest, tt.payload, got, err, tt.want)
		}
	}
}
