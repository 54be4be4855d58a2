package api_test

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
)

type item struct {
	SKU    string `json:"sku" required:"true" pattern:"^[a-z]+$" doc:"The article."`
	Pieces int    `json:"pieces" minimum:"1" maximum:"99"`
}

type basket struct {
	Size   string          `json:"size,omitempty" enum:"small, large"`
	Floor  *int            `json:"floor,omitempty" enum:"1,2"`
	Name   string          `json:"name,omitempty" minLength:"2" maxLength:"4"`
	Tags   []string        `json:"tags,omitempty" maxItems:"2" uniqueItems:"true" enum:"a,b,c"`
	Items  []item          `json:"items,omitempty"`
	Extras map[string]item `json:"extras,omitempty"`
}

func TestValidationTags(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m, "POST /baskets", same[basket])
	api.HandleFunc(m, "GET /items", same[item])
	api.HandleFunc(m, "PUT /items/{sku}", same[item])
	for _, q := range []request{
		{"POST", "/baskets", asJSON, `{"size":"large","floor":2,"name":"éééé","tags":["a"],"items":[{"SKU":"tea","pieces":99}]}`, 200, ""},
		{"POST", "/baskets", asJSON, `{"size":null}`, 200, "{}"},
		{"POST", "/baskets", "", "", 200, "{}"},
		{"POST", "/baskets", asJSON, `{"SIZE":"huge"}`, 422, `"field":"size"`},
		{"POST", "/baskets", asJSON, "\ufeff" + `{"floor":3}`, 422, `"field":"floor"`},
		{"POST", "/baskets", asJSON, `{"name":""}`, 422, `"field":"name"`},
		{"POST", "/baskets", asJSON, `{"tags":["a","a"]}`, 422, `"field":"tags"`},
		{"POST", "/baskets", asForm, `tags=a&tags=z`, 422, `"field":"tags"`},
		{"POST", "/baskets", asJSON, `{"items":[{"pieces":1}]}`, 422, `"code":"field-missing","field":"items.sku"`},
		{"POST", "/baskets", asJSON, `{"extras":{"gift":{"sku":null}}}`, 422, `"code":"field-missing","field":"extras.gift.sku"`},
		{"GET", "/items?sku=tea", "", "", 200, ""},
		{"GET", "/items", "", "", 422, `"field-missing"`},
		{"GET", "/items?sku=tea&pieces=100", "", "", 422, `is invalid: maximum: 100 is greater than 99"`},
		{"PUT", "/items/tea", asJSON, `{"pieces":1}`, 200, ""},
		{"PUT", "/items/TEA", asJSON, `{"pieces":1}`, 422, `"field":"sku"`},
	} {
		q.send(t, m)
	}
}

type (
	folders map[string]folders
	ladder  []ladder
)

type unusual struct {
	Serial  uint64         `json:"serial,string,omitempty" minimum:"2"`
	Label   string         `json:"label,string,omitempty"`
	Counts  map[string]int `json:"counts,omitempty"`
	Free    any            `json:"free,omitempty"`
	Corner  [2]int         `json:"corner,omitzero"`
	At      time.Time      `json:"at,omitzero"`
	Folders folders        `json:"folders,omitempty"`
	Ladder  ladder         `json:"ladder,omitempty"`
}

func TestValuesArriveUnchangedOrAreRejected(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m, "POST /x", same[*unusual])
	api.HandleFunc(m, "GET /x", same[*unusual])
	api.HandleFunc(m, "PUT /x/{serial}", same[*unusual])
	for _, q := range []request{
		{"GET", "/x", "", "", 200, `{}`},
		{"GET", "/x?serial=18446744073709551615&label=a", "", "", 200, `{"serial":"18446744073709551615","label":"\"a\""}`},
		{"GET", "/x?serial=1", "", "", 422, `"field":"serial"`},
		{"POST", "/x", asForm, "serial=7", 200, `{"serial":"7"}`},
		{"PUT", "/x/7", asJSON, `{"counts":{"a":1,"A":2}}`, 200, `{"serial":"7","counts":{"A":2,"a":1}}`},
		{"POST", "/x", asJSON, `{"free":[18446744073709551615]}`, 422, `"field":"free"`},
		{"POST", "/x", asJSON, `{"corner":[1.0,2e3]}`, 200, `{"corner":[1,2000]}`},
		{"POST", "/x", asJSON, `{"corner":[1.5,2]}`, 422, `"field":"corner"`},
		{"POST", "/x", asJSON, `{"corner":[1]}`, 422, `"field":"corner"`},
		{"POST", "/x", asJSON, `{"at":"2026-05-01T00:00:00+24:00"}`, 422, `"field":"at"`},
		{"GET", "/x?at=2026-05-01T00:00:00-24:00", "", "", 422, `"field":"at"`},
		{"POST", "/x", asJSON, `{"folders":{"a":{"b":{}}},"ladder":[[]]}`, 200, `{"folders":{"a":{"b":{}}},"ladder":[[]]}`},
		{"POST", "/x", asJSON, `{"fodlers":{}}`, 422, `did you mean folders?`},
		{"GET", "/x?ladder=1", "", "", 422, `"field":"ladder"`},
		{"GET", "/openapi.json", "", "", 200, `"#/components/schemas/folders"`},
	} {
		q.send(t, m)
	}
}
