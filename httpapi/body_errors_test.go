package httpapi_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
)

type ownDate struct{ text string }

func (d *ownDate) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &d.text) }

// An invalid body gets the same code and field with every version of Go.
func TestGoldenBodyErrors(t *testing.T) {
	type item struct {
		Count int8       `json:"count"`
		At    *time.Time `json:"at"`
	}
	type request struct {
		At     time.Time       `json:"at"`
		Due    ownDate         `json:"due"`
		Items  []item          `json:"items"`
		ByName map[string]item `json:"byName"`
		ByID   map[int]int     `json:"byID"`
		Grid   [][]int         `json:"grid"`
		Dotted int             `json:"a.b"`
		Number json.Number     `json:"number"`
		Addr   netip.Addr      `json:"addr"`
		Data   []byte          `json:"data"`
	}
	decode := func(body string) string {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body))
		_, err := httpapi.DecodeJSON[request](httptest.NewRecorder(), r, 0)
		p, ok := errors.AsType[*httpapi.Problem](err)
		if !ok {
			t.Fatalf("%s: got %v, want a Problem", body, err)
		}
		return p.Code + " " + p.Field
	}

	goldentest.Check(t, decode(`{"at":1700000000}`), "field-value at")
	goldentest.Check(t, decode(`{"at":"today"}`), "field-value at")
	goldentest.Check(t, decode(`{"at":{}}`), "field-value at")
	goldentest.Check(t, decode(`{"due":20270103}`), "field-type due")
	goldentest.Check(t, decode(`{"items":[{},{"count":"2"}]}`), "field-type items.count")
	goldentest.Check(t, decode(`{"ITEMS":[{"COUNT":1.5}]}`), "field-type items.count")
	goldentest.Check(t, decode(`{"items":[{"at":true}]}`), "field-value items.at")
	goldentest.Check(t, decode(`{"items":[1]}`), "field-type items")
	goldentest.Check(t, decode(`{"items":{}}`), "field-type items")
	goldentest.Check(t, decode(`{"byName":{"anna":{"count":"2"}}}`), "field-type byName.count")
	goldentest.Check(t, decode(`{"byName":{"anna@example.com":{"count":"2"}}}`), "field-type byName.count")
	goldentest.Check(t, decode(`{"byName":{"a/b~":{"count":300}}}`), "field-type byName.count")
	goldentest.Check(t, decode(`{"byName":{"":{"count":[]}}}`), "field-type byName.count")
	goldentest.Check(t, decode(`{"byID":{"x":1}}`), "field-type byID")
	goldentest.Check(t, decode(`{"byID":{"1":"x"}}`), "field-type byID")
	goldentest.Check(t, decode(`{"grid":[[1],[true]]}`), "field-type grid")
	goldentest.Check(t, decode(`{"a.b":"x"}`), "field-type a.b")
	goldentest.Check(t, decode(`{"number":true}`), "field-type number")
	goldentest.Check(t, decode(`{"addr":1}`), "field-type addr")
	goldentest.Check(t, decode(`{"addr":"x"}`), "field-value addr")
	goldentest.Check(t, decode(`{"data":1}`), "field-type data")
	goldentest.Check(t, decode(`{"other":1}`), "field-unknown other")
	goldentest.Check(t, decode(`[]`), "field-type ")
}
