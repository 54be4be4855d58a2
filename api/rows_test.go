package api_test

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func sameType(a, b any) bool { return reflect.TypeOf(a) == reflect.TypeOf(b) }

func TestRowsFindTheirFieldsByName(t *testing.T) {
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()

	type show struct {
		tally
		Name string `json:"name"`
		Free *int   `json:"free"`
	}
	got, err := api.Rows[show](db.QueryContext(t.Context(), `SELECT NULL AS free, 'hamlet' AS NAME, 3 AS n`))
	if err != nil || len(got) != 1 || got[0].Name != "hamlet" || got[0].N != 3 || got[0].Free != nil {
		t.Errorf("got %+v, %v, want hamlet", got, err)
	}
	if names, err := api.Rows[string](db.QueryContext(t.Context(), `SELECT 'a' UNION SELECT 'b'`)); err != nil || strings.Join(names, "") != "ab" {
		t.Errorf("got %q, %v, want a and b", names, err)
	}
	if none, err := api.Rows[show](db.QueryContext(t.Context(), `SELECT 1 AS n WHERE 1 = 0`)); err != nil || none == nil {
		t.Errorf("got %v, %v, want an empty list, which is [] in JSON", none, err)
	}

	for query, want := range map[string]string{`SELECT 1 AS nam`: "did you mean name?", `SELECT 1, 2 FROM none`: "none", `SELECT 'x' AS n`: "n"} {
		if _, err := api.Rows[show](db.QueryContext(t.Context(), query)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", query, err, want)
		}
	}
}

func TestRowsWithAmbiguousValues(t *testing.T) {
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()

	type row struct {
		ID    string         `json:"id"`
		Bits  int            `json:"Mb"`
		Bytes int            `json:"MB"`
		Doc   map[string]any `json:"doc"`
		Inner struct {
			List  []any
			Sizes []int64
		} `json:"nested"`
	}
	for query, want := range map[string]string{
		`SELECT * FROM (SELECT 'order' AS id) JOIN (SELECT 'customer' AS ID)`: "two columns",
		`SELECT 1 AS mb`: "differ only in case",
		`SELECT '{"id":9007199254740993}' AS doc`:                       "rounded",
		`SELECT '{"Sizes":[null],"List":[9007199254740993]}' AS nested`: "rounded",
	} {
		if got, err := api.Rows[row](db.QueryContext(t.Context(), query)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %+v, %v, want %q", query, got, err, want)
		}
	}

	got, err := api.Rows[row](db.QueryContext(t.Context(), `SELECT 80 AS "Mb", 10 AS "MB", '{"Sizes":[null,9007199254740993]}' AS nested`))
	if err != nil || got[0].Bits != 80 || got[0].Bytes != 10 || got[0].Inner.Sizes[1] != 9007199254740993 {
		t.Errorf("got %+v, %v, want the selected values", got, err)
	}
}
