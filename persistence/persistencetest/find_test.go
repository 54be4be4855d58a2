package persistencetest_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

const address = `eve+"ö"@example.com`

func TestFindDecodesEncodedText(t *testing.T) {
	quoted, _ := json.Marshal(address)
	twice, _ := json.Marshal(string(quoted))
	packed := func(w interface {
		Write([]byte) (int, error)
		Close() error
	}, into *bytes.Buffer,
	) string {
		_, err := w.Write([]byte("behind " + address))
		if err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		return into.String()
	}
	var zipped, deflated bytes.Buffer
	gz, zl := packed(gzip.NewWriter(&zipped), &zipped), packed(zlib.NewWriter(&deflated), &deflated)
	for name, text := range map[string]string{
		"plain":                     "x" + address + "x",
		"capitals":                  "EVE" + address[3:],
		"JSON":                      `{"mail":` + string(quoted) + `}`,
		"JSON in JSON":              `{"mail":` + string(twice) + `}`,
		"JSON with escapes":         `"eve\u002b\u0022\u00f6\"@example\u002ecom"`,
		"base64":                    `"` + base64.StdEncoding.EncodeToString([]byte(address)) + `"`,
		"base64 of a part":          base64.StdEncoding.EncodeToString([]byte("ab" + address + "cd")),
		"base64 behind letters":     "xyz" + base64.RawURLEncoding.EncodeToString([]byte("~~?"+address)),
		"JSON in base64 in JSON":    `{"b":"` + base64.StdEncoding.EncodeToString(quoted) + `"}`,
		"hexadecimal":               `\x` + hex.EncodeToString([]byte(address)),
		"URL":                       "GET /people?mail=" + url.QueryEscape(address),
		"gzip":                      gz,
		"zlib behind a header":      "\x01" + deflated.String(),
		"gzip in base64":            base64.StdEncoding.EncodeToString([]byte(gz)),
		"zlib":                      zl,
		"a part of it is not it":    "-eve@example.com",
		"base64 of something else":  base64.StdEncoding.EncodeToString([]byte("eve@example.com is somebody else")),
		"a damaged gzip is nothing": "\x1f\x8b\x08 and no more",
	} {
		want := 1
		if strings.Contains(name, " not it") || strings.Contains(name, "else") || strings.Contains(name, "nothing") {
			want = 0
		}
		if got := persistencetest.Find(t, address, strings.NewReader(text)); len(got) != want {
			t.Errorf("%s: found %q, want %d", name, got, want)
		}
	}
}

type resident struct{ Mail string }

func TestFindReportsEveryLocation(t *testing.T) {
	typ := persistence.NewType("resident", func(_, e resident) resident { return e })
	typ.SnapshotEvery = 1
	move := persistence.Handle(typ, "move", func(_ resident, mail string) ([]resident, error) { return []resident{{mail}}, nil }, func(r resident) string { return r.Mail })
	erase := persistence.Erase(typ, "erase", func(resident, struct{}) ([]resident, error) { return nil, nil }, func(resident) int { return 0 })
	k := persistencetest.New(t, typ)
	for _, id := range []string{"eve", address} {
		if _, err := move.Ask(sharding.CommandID(t.Context(), "c1"), k, id, address); err != nil {
			t.Fatal(err)
		}
	}

	want := []string{
		"resident/eve: event 1, event", "resident/eve: snapshot", "resident/eve: reply of command c1",
		"resident/" + address + ": its id",
	}
	got := persistencetest.Find(t, address, k.Store())
	for _, place := range want {
		if !strings.Contains(strings.Join(got, "\n"), place) {
			t.Errorf("got %q, want %q too", got, place)
		}
	}

	if _, err := erase.Ask(t.Context(), k, "eve", struct{}{}); err != nil {
		t.Fatal(err)
	}
	if got := persistencetest.Find(t, address, k.Store()); len(got) != 4 || strings.Contains(strings.Join(got, "\n"), "resident/eve:") {
		t.Errorf("after eve was erased: got %q, want what the other one has", got)
	}
	if got := persistencetest.Find(t, address, memory.New()); len(got) > 0 {
		t.Errorf("got %q in an empty store", got)
	}
}

func TestFindLooksAtEveryTableAndFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "views.db")
	db, err := sqlite.OpenView(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()

	exec := func(query string, args ...any) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), query, args...); err != nil {
			t.Fatal(err)
		}
	}
	exec(`CREATE TABLE "a ""b""" (n INTEGER, mail TEXT, raw BLOB)`)
	exec(`INSERT INTO "a ""b""" VALUES (1, 'x', x'00'), (2, ?, ?)`, address, []byte(address))
	if got := persistencetest.Find(t, address, db); fmt.Sprint(got) != `[table "a ""b""": row 2, mail table "a ""b""": row 2, raw]` {
		t.Errorf("got %q, want both columns of row 2", got)
	}
	if got := persistencetest.Find(t, address, path+"*"); len(got) == 0 {
		t.Error("no file has the text")
	}
}

// A value that is larger than a page goes on in others. Whatever is in front of it, the text is found.
func TestFindFollowsAValueFromPageToPage(t *testing.T) {
	dir := t.TempDir()
	across := map[int]int{}
	for _, before := range []int{1000, 6000} { // on the first page of the value, and on one behind it
		for after := 8165; after < 8195; after += 3 {
			path := filepath.Join(dir, fmt.Sprint(before, "-", after, ".db"))
			db, err := sqlite.OpenView(t.Context(), path)
			if err != nil {
				t.Fatal(err)
			}

			for _, query := range []string{"PRAGMA synchronous=OFF", "CREATE TABLE t (v TEXT)", "INSERT INTO t VALUES ('" + strings.Repeat("x", before) + address + strings.Repeat("y", after) + "')"} {
				if _, err := db.ExecContext(t.Context(), query); err != nil {
					t.Fatal(err)
				}
			}

			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			b, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Contains(b, []byte(address)) {
				across[before]++
			}
			if got := persistencetest.Find(t, address, path); len(got) != 1 {
				t.Errorf("behind %d bytes and before %d: found %q", before, after, got)
			}
		}
	}

	if len(across) != 2 {
		t.Errorf("the text was on two pages %v times, want both kinds", across)
	}
}
