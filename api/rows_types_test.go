package api_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// invoice has a field for each ordinary column type.
type invoice struct {
	N     int
	Due   time.Time
	Paid  bool
	Cents int64
	Price decimal.Decimal
	Ref   uuid.UUID
	Doc   string
	Data  []byte
}

const (
	invoiceTable = `CREATE TABLE invoice (n BIGINT, due TIMESTAMPTZ, zoned TIMESTAMPTZ, zoneless TIMESTAMP, day DATE,
		paid BOOLEAN, cents BIGINT, ratio DOUBLE PRECISION, price NUMERIC(12, 2), exact TEXT, ref UUID, doc JSONB, data BYTEA)`
	firstDue, secondDue = "2030-05-01T10:00:00.5Z", "2030-05-01T10:00:01Z"
	firstRef, secondRef = "f0000000-0000-4000-8000-000000000001", "10000000-0000-4000-8000-000000000002"
)

func insertInvoice(ctx context.Context, tx *sql.Tx, e projection.Envelope[invoice]) error {
	v := e.Event
	if v.Due.IsZero() {
		_, err := tx.ExecContext(ctx, `INSERT INTO invoice (n) VALUES ($1)`, v.N)
		return err
	}

	_, err := tx.ExecContext(ctx, `INSERT INTO invoice VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)`,
		v.N, v.Due.UTC(), v.Due, v.Due, v.Due.Format(time.DateOnly),
		v.Paid, v.Cents, float64(v.N)/4, v.Price, v.Price, v.Ref, v.Doc, v.Data)
	return err
}

// fillInvoices lets a projection store two invoices from different time zones, and a third row of NULLs.
func fillInvoices(t *testing.T, view *projection.SQL) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()

	invoices := persistence.NewState[invoice]("invoice")
	set := persistence.Update(invoices, "set",
		func(_, v invoice) (invoice, error) { return v, nil }, func(v invoice) int { return v.N })
	list := projection.New(projection.Config[invoice, *sql.Tx]{
		Name: "invoices", Source: invoices, View: view, Schema: []string{invoiceTable}, Handle: insertInvoice,
	})
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "invoices", Entities: []sharding.Entity{invoices, list}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Shutdown(ctx) }()

	east := time.Date(2030, 5, 1, 12, 0, 0, 5e8, time.FixedZone("", 2*3600))
	west := time.Date(2030, 4, 30, 23, 0, 1, 0, time.FixedZone("", -11*3600))
	for _, v := range []invoice{
		{1, east, true, 1 << 53, decimal.New(1, -1), uuid.MustParse(firstRef), `{"cc":["a"],"to":"ann"}`, []byte{255, 0}},
		{2, west, false, 99, decimal.New(2, -1), uuid.MustParse(secondRef), `7`, []byte("007")},
		{N: 3},
	} {
		if _, err := set.Ask(ctx, node, fmt.Sprint(v.N), v); err != nil {
			t.Fatal(err)
		}
		if err := list.Await(ctx, node, fmt.Sprint(v.N)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestColumnTypesOnSQLite(t *testing.T) {
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	fillInvoices(t, projection.SQLite(db))
	checkPortableColumns(t, db)
	checkOrdinaryScans(t, db)

	// The guide warns about these differences from PostgreSQL.
	checkRows[string](t, db, `SELECT sum(price) FROM invoice`, `["0.30000000000000004"]`)
	checkRows[int](t, db, `SELECT n FROM invoice WHERE n < 3 ORDER BY zoned`, `[2,1]`)
	checkRows[int](t, db, `SELECT n FROM invoice ORDER BY cents`, `[3,2,1]`)
	checkRows[*string](t, db, `SELECT date(due) FROM invoice WHERE n = 1`, `[null]`)

	// The stored text is unchanged, and a string field still receives it.
	checkRows[string](t, db, `SELECT due FROM invoice WHERE n = 1`, `["2030-05-01 10:00:00.5 +0000 UTC"]`)

	// A Scanner may produce a zero value.
	checkRows[bytesScanner](t, db, `SELECT '{"to":"","old":1}'`, `[{"To":""}]`)

	// This column would be stored in the field Time, and leave Valid false.
	checkRowsFail[sql.NullTime](t, db, `SELECT due AS time FROM invoice WHERE n = 1`, `"time"`)

	// The driver parses only the second of these rows.
	if _, err := db.ExecContext(t.Context(), `UPDATE invoice SET zoneless = due WHERE n = 2`); err != nil {
		t.Fatal(err)
	}
	checkTimes(t, db, `SELECT zoneless FROM invoice ORDER BY n`, firstDue, secondDue, "NULL")

	for _, text := range []string{
		secondDue, "2030-05-01 10:00:01", "2030-05-01T12:00:01+02:00", "2030-05-01 12:00:01 +0200 CEST m=+0.1",
	} {
		checkTimes(t, db, `SELECT '`+text+`'`, secondDue)
	}
}

// fieldOf is a row with the single column v.
type fieldOf[T any] struct {
	V T `json:"v"`
}

// bytesScanner is a JSON column as programs for PostgreSQL often define it.
type bytesScanner struct{ To string }

func (s *bytesScanner) Scan(value any) error {
	text, ok := value.([]byte)
	if !ok {
		return fmt.Errorf("got %T, want bytes", value)
	}
	return json.Unmarshal(text, s)
}

// checkPortableColumns runs the queries that must have the same results on both databases.
func checkPortableColumns(t *testing.T, db *sql.DB) {
	// Times and dates.
	noon := time.Date(2030, 5, 1, 12, 0, 0, 0, time.FixedZone("", 2*3600)).UTC()
	checkTimes(t, db, `SELECT due FROM invoice ORDER BY due DESC NULLS LAST`, secondDue, firstDue, "NULL")
	checkTimes(t, db, `SELECT zoned FROM invoice ORDER BY n`, firstDue, secondDue, "NULL")
	checkTimes(t, db, `SELECT max(due) FROM invoice`, secondDue)
	checkTimes(t, db, `SELECT min(due) FROM invoice WHERE n > 3`, "NULL")
	checkRows[int](t, db, `SELECT n FROM invoice WHERE due > $1 AND due < $2`, `[1]`, noon, noon.Add(time.Second))
	checkRows[int](t, db, `SELECT n FROM invoice WHERE due = $1`, `[2]`, noon.Add(time.Second))
	checkTimes(t, db, `SELECT day FROM invoice WHERE n < 3 ORDER BY day`, "2030-04-30T00:00:00Z", "2030-05-01T00:00:00Z")
	checkRows[time.Time](t, db, `SELECT max(day) FROM invoice`, `["2030-05-01T00:00:00Z"]`)
	checkRows[int](t, db, `SELECT n FROM invoice WHERE day >= $1`, `[1]`, "2030-05-01")

	// Booleans and numbers.
	checkRows[*bool](t, db, `SELECT paid FROM invoice ORDER BY paid NULLS LAST`, `[false,true,null]`)
	checkRows[int](t, db, `SELECT n FROM invoice WHERE paid = $1`, `[2]`, false)
	checkRows[int](t, db, `SELECT count(*) FILTER (WHERE paid) FROM invoice`, `[1]`)
	checkRows[int64](t, db, `SELECT sum(cents) FROM invoice`, `[9007199254741091]`)
	checkRows[*int64](t, db, `SELECT sum(cents) FROM invoice WHERE n > 3`, `[null]`)
	checkRows[float64](t, db, `SELECT avg(n) + sum(ratio) FROM invoice`, `[2.75]`)
	checkRows[*decimal.Decimal](t, db, `SELECT price FROM invoice ORDER BY price DESC NULLS LAST`, `["0.2","0.1",null]`)
	checkRows[decimal.Decimal](t, db, `SELECT max(price) FROM invoice WHERE price < $1`, `["0.1"]`, decimal.New(15, -2))
	checkRows[decimal.NullDecimal](t, db, `SELECT exact FROM invoice ORDER BY n`, `["0.1","0.2",null]`)

	// UUIDs and bytes.
	refs := fmt.Sprintf(`[%q,%q,null]`, secondRef, firstRef)
	checkRows[*uuid.UUID](t, db, `SELECT ref FROM invoice ORDER BY ref NULLS LAST`, refs)
	checkRows[*string](t, db, `SELECT ref FROM invoice ORDER BY ref NULLS LAST`, refs)
	checkRows[int](t, db, `SELECT n FROM invoice WHERE ref = $1`, `[2]`, uuid.MustParse(secondRef))
	checkRows[[]byte](t, db, `SELECT data FROM invoice ORDER BY data NULLS LAST`, `["MDA3","/wA=",null]`)
	checkRows[int](t, db, `SELECT n FROM invoice WHERE data = $1`, `[1]`, []byte{255, 0})

	// JSON.
	const objects, doc = `SELECT doc AS v FROM invoice WHERE n <> 2 ORDER BY n`, `{"cc":["a"],"to":"ann"}`
	checkRows[json.RawMessage](t, db, `SELECT doc FROM invoice ORDER BY n`, `[`+doc+`,7,null]`)
	checkRows[json.RawMessage](t, db, `SELECT 1234567.5`, `[1234567.5]`)
	checkRows[*struct{ City string }](t, db, `SELECT 'null'`, `[null]`) // the JSON of a nil pointer
	checkRows[map[string]any](t, db, objects, `[`+doc+`,null]`)
	checkRows[fieldOf[*struct{ To string }]](t, db, objects, `[{"v":{"To":"ann"}},{"v":null}]`)
	checkRows[fieldOf[*bytesScanner]](t, db, objects, `[{"v":{"To":"ann"}},{"v":null}]`)
	checkRows[[]string](t, db, `SELECT doc -> 'cc' FROM invoice WHERE doc ->> 'to' = $1`, `[["a"]]`, "ann")

	// Converted and ordinary columns in one row.
	type summary struct {
		Day time.Time
		N   int
		Doc json.RawMessage
	}
	checkRows[summary](t, db, `SELECT max(day) AS day, n, doc FROM invoice WHERE n < 3 GROUP BY n, doc ORDER BY n`,
		`[{"Day":"2030-05-01T00:00:00Z","N":1,"Doc":`+doc+`},{"Day":"2030-04-30T00:00:00Z","N":2,"Doc":7}]`)

	// Values that do not fit their fields.
	checkRowsFail[time.Time](t, db, `SELECT due FROM invoice ORDER BY n`, `"due"`)
	checkRowsFail[*time.Time](t, db, `SELECT exact FROM invoice`, "not a time")
	checkRowsFail[*time.Time](t, db, `SELECT cents FROM invoice`, `"cents"`)
	checkRowsFail[map[string]any](t, db, `SELECT doc FROM invoice ORDER BY n`, "JSON")
	checkRowsFail[uuid.UUID](t, db, `SELECT 'sixteen letters!'`, "UUID")
	checkRowsFail[int](t, db, `SELECT n, n FROM invoice`, "expected 2")
}

// checkOrdinaryScans checks that Rows has the same result as sql.Rows.Scan whenever that succeeds.
func checkOrdinaryScans(t *testing.T, db *sql.DB) {
	for _, compare := range []func(*testing.T, *sql.DB){
		compareWithScan[string], compareWithScan[*string], compareWithScan[[]byte], compareWithScan[json.RawMessage],
		compareWithScan[bool], compareWithScan[int64], compareWithScan[*float64], compareWithScan[any],
		compareWithScan[*time.Time], compareWithScan[sql.NullTime], compareWithScan[sql.NullString],
		compareWithScan[decimal.Decimal], compareWithScan[uuid.UUID], compareWithScan[*bytesScanner],
		compareWithScan[ignoringColor],
	} {
		compare(t, db)
	}
}

// compareWithScan reads each value of the invoices into a field of type T, both with Rows and with Scan.
func compareWithScan[T any](t *testing.T, db *sql.DB) {
	compared := 0
	for column := range strings.FieldsSeq("n due zoned zoneless day paid cents ratio price exact ref doc data") {
		for n := 1; n <= 3; n++ {
			query := fmt.Sprintf(`SELECT %s AS v FROM invoice WHERE n = %d`, column, n)
			var want fieldOf[T]
			if db.QueryRowContext(t.Context(), query).Scan(&want.V) != nil {
				continue
			}

			compared++
			if got := queryRows[fieldOf[T]](t, db, query); !reflect.DeepEqual(got, []fieldOf[T]{want}) {
				t.Errorf("%s into %T: got %v, want %v", query, want, got, want)
			}
		}
	}
	if compared == 0 {
		t.Errorf("no value can be scanned into %v", reflect.TypeFor[T]())
	}
}

var errUnknownColor = errors.New("unknown color")

// assertingColor rejects all text, and panics for any other value.
type assertingColor string

func (*assertingColor) Scan(value any) error {
	return fmt.Errorf("%w: %s", errUnknownColor, value.(string)) //nolint:errcheck // the test needs this panic
}

// checkingColor rejects all text, and returns another error for any other value.
type checkingColor string

func (*checkingColor) Scan(value any) error {
	if _, ok := value.(string); !ok {
		return errors.New("not text")
	}
	return errUnknownColor
}

// ignoringColor rejects all text, and uses a default for any other value.
type ignoringColor string

func (c *ignoringColor) Scan(value any) error {
	if _, ok := value.(string); ok {
		return errUnknownColor
	}
	*c = "gray"
	return nil
}

// A Scanner's error is returned even if the rejected text looks like JSON or a time.
func TestRowsKeepErrorOfScanner(t *testing.T) {
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	for _, text := range []string{"7", "null", `{"rgb":[0,0,1]}`, "2030-05-01"} {
		if _, err := api.Rows[ignoringColor](db.QueryContext(t.Context(), `SELECT $1`, text)); !errors.Is(err, errUnknownColor) {
			t.Errorf("ignoring %q: got %v, want %v", text, err, errUnknownColor)
		}
		if _, err := api.Rows[checkingColor](db.QueryContext(t.Context(), `SELECT $1`, text)); !errors.Is(err, errUnknownColor) {
			t.Errorf("checking %q: got %v, want %v", text, err, errUnknownColor)
		}
		if _, err := api.Rows[assertingColor](db.QueryContext(t.Context(), `SELECT $1`, text)); !errors.Is(err, errUnknownColor) {
			t.Errorf("asserting %q: got %v, want %v", text, err, errUnknownColor)
		}
	}
}

// checkRows compares the JSON of a query's result.
func checkRows[T any](t *testing.T, db *sql.DB, query, want string, args ...any) {
	t.Helper()
	got, err := json.Marshal(queryRows[T](t, db, query, args...))
	if err != nil || string(got) != want {
		t.Errorf("%s: got %s, %v, want %s", query, got, err, want)
	}
}

func checkRowsFail[T any](t *testing.T, db *sql.DB, query, want string) {
	t.Helper()
	if got, err := api.Rows[T](db.QueryContext(t.Context(), query)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, %v, want an error with %s", query, got, err, want)
	}
}

// checkTimes reads a column into each nullable type for times, and compares the values in UTC.
func checkTimes(t *testing.T, db *sql.DB, query string, want ...string) {
	t.Helper()
	var got []string
	record := func(at *time.Time, valid bool) {
		text := "NULL"
		if valid {
			text = at.UTC().Format(time.RFC3339Nano)
		}
		got = append(got, text)
	}

	for _, v := range queryRows[*time.Time](t, db, query) {
		record(v, v != nil)
	}
	for _, v := range queryRows[sql.NullTime](t, db, query) {
		record(&v.Time, v.Valid)
	}
	for _, v := range queryRows[sql.Null[time.Time]](t, db, query) {
		record(&v.V, v.Valid)
	}

	if !slices.Equal(got, slices.Repeat(want, 3)) {
		t.Errorf("%s: got %q, want three times %q", query, got, want)
	}
}

func queryRows[T any](t *testing.T, db *sql.DB, query string, args ...any) []T {
	t.Helper()
	rows, err := api.Rows[T](db.QueryContext(t.Context(), query, args...))
	if err != nil {
		t.Errorf("%s into %T: %v", query, rows, err)
	}
	return rows
}
