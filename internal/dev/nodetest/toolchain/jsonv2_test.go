//go:build go1.27 && goexperiment.jsonv2

package toolchain_test

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

type money struct{ cents int64 }

func (m money) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, m.cents) }

func (m *money) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &m.cents)
}

// unreadable writes a string, but reads a number.
type unreadable struct{ Cents int64 }

func (unreadable) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, "five") }

func (u *unreadable) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &u.Cents)
}

func TestStreamingMarshalers(t *testing.T) {
	checkStored(t, money{5}, true)
	checkStored(t, unreadable{5}, false)
}

type stock struct{ Counts map[string]int }

func (s stock) MarshalJSONTo(e *jsontext.Encoder) error {
	type plain stock
	return json.MarshalEncode(e, plain(s))
}

// Histories have digests of requests from Go 1.26 and release 12, which both ignore MarshalJSONTo.
func TestStreamingMarshalerKeepsDigest(t *testing.T) {
	const text = `{"Counts":{"a":0,"b":1}}`
	request := stock{map[string]int{"a": 0, "b": 1}}

	if got := jsondiff.WithoutEmptyFields([]byte(text), request, codec.MarshalValue); string(got) != text {
		t.Errorf("got %s, want %s", got, text)
	}
}

type payment struct {
	Cents int    `json:"cents" minimum:"0"`
	Unit  string `json:"unit"`
}

func (p *payment) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	type plain payment
	return json.UnmarshalDecode(d, (*plain)(p))
}

// Paths, queries and validation tags apply to such a request, as they do with Go 1.26 and in release 12.
func TestStreamingRequestKeepsFields(t *testing.T) {
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		echo := func(_ context.Context, _ sharding.Router, _ string, p payment) (payment, error) { return p, nil }
		api.HandleFunc(m, "POST /pay/{id}/{unit}", echo)
		api.HandleFunc(m, "GET /pay/{id}", echo)
		return m
	}
	accounts := persistence.NewState[int]("account")
	persistence.Query(accounts, "read", func(n int, _ struct{}) (int, error) { return n, nil })

	config := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}, Handler: routes}
	holdfasttest.Run(t, config, func(c *holdfasttest.Cluster) {
		for _, tt := range []struct {
			method, path, body string
			want               int
		}{
			{http.MethodPost, "/pay/a/eur", `{"cents":1}`, http.StatusOK},
			{http.MethodPost, "/pay/a/eur", `{"cents":-1}`, http.StatusUnprocessableEntity},
			{http.MethodGet, "/pay/a?cents=1", "", http.StatusOK},
		} {
			req, _ := http.NewRequestWithContext(c.Context(), tt.method, "http://localhost"+tt.path, strings.NewReader(tt.body)) // it is valid
			res, err := c.Client().Do(req)
			if err != nil {
				c.Fatal(err)
			}
			_ = res.Body.Close()
			if res.StatusCode != tt.want {
				c.Errorf("%s %s %s: got status %d, want %d", tt.method, tt.path, tt.body, res.StatusCode, tt.want)
			}
		}
	})
}

func TestStreamingRowKeepsColumns(t *testing.T) {
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()

	got, err := api.Rows[payment](db.QueryContext(t.Context(), `SELECT 5 AS cents, 'eur' AS unit`))
	if want := []payment{{5, "eur"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// label is written as a string, which cannot be read into a struct.
type label struct{ Text string }

func (l label) AppendText(b []byte) ([]byte, error) { return append(b, l.Text...), nil }

// Values that use other additions of Go 1.27 are either preserved or rejected.
func TestNewEncodings(t *testing.T) {
	type (
		named     struct{ Name string }
		flattened struct {
			Inner named `json:",embed"`
		}
		clashing struct {
			Name  string
			Inner named `json:",embed"`
		}
		tagged struct {
			Tags []string `json:",omitempty"`
		}
	)
	for _, tt := range []struct {
		value any
		ok    bool
	}{
		{label{"a"}, false},
		{flattened{named{"a"}}, true},
		{clashing{"a", named{"b"}}, false},
		{map[float64]tagged{1.5: {[]string{}}}, true},
	} {
		_, got, err := roundtrip.Of(reflect.TypeOf(tt.value)).EncodeAndCopy(nil, tt.value, roundtrip.Stored)
		if (err == nil) != tt.ok || (tt.ok && !reflect.DeepEqual(got, tt.value)) {
			t.Errorf("%#v: got %#v, %v, want success: %t", tt.value, got, err, tt.ok)
		}
	}
}
