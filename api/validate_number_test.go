package api_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/api"
)

type decimals struct {
	Price    float64     `json:"price,omitempty" minimum:"0.01" maximum:"99.99"`
	Tax      float64     `json:"tax,omitempty" enum:"0.07,0.19"`
	Amount   float64     `json:"amount,omitempty" multipleOf:"0.01"`
	Discount float64     `json:"discount,omitempty" exclusiveMinimum:"0.3" exclusiveMaximum:"0.8"`
	Weight   float32     `json:"weight,omitempty" minimum:"0.7" maximum:"1.1" multipleOf:"0.1"`
	Rate     float64     `json:"rate,omitempty" exclusiveMinimum:"0" exclusiveMaximum:"1"`
	Shares   []float32   `json:"shares,omitempty" exclusiveMinimum:"0" exclusiveMaximum:"1"`
	Serial   int64       `json:"serial,omitempty" maximum:"9007199254740993"`
	Rates    []float32   `json:"rates,omitempty" enum:"0.07,0.19"`
	Quoted   float64     `json:"quoted,omitempty,string" minimum:"0.01"`
	Total    json.Number `json:"total,omitempty" maximum:"99.99"`
}

func TestDecimalBounds(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m, "POST /x", same[decimals])
	api.HandleFunc(m, "GET /x", same[decimals])
	for _, tt := range []struct {
		field, format      string
		accepted, rejected []string
	}{
		{"price", "%s", []string{"0.01", "1e-2", "99.99", "99.989999999999994"}, []string{"0.009", "99.991"}},
		{"tax", "%s", []string{"0.07", "0.190"}, []string{"0.08"}},
		{"amount", "%s", []string{"19.99", "-0.07", "0", "0.10000000000000001"}, []string{"19.995"}},
		{"discount", "%s", []string{"0.31", "0.7999999999"}, []string{"0.3", "0.8", "0.80", "0.80000000000000000001", "0.30000000000000000001"}},
		{"rate", "%s", []string{"1e-300", "0.999"}, []string{"1e-400", "0.99999999999999999999"}},
		{"shares", "[0.5,%s]", []string{"1e-30"}, []string{"1e-60", "0.999999999"}},
		{"weight", "%s", []string{"0.7", "0.9", "1.1"}, []string{"0.6", "0.75", "1.2"}},
		{"serial", "%s", []string{"9007199254740993"}, []string{"9007199254740994"}},
		{"rates", "[0.19,%s]", []string{"0.07"}, []string{"0.08"}},
		{"quoted", `"%s"`, []string{"0.01"}, []string{"0.009"}},
		{"total", "%s", []string{"99.99", "-1e99999999"}, []string{"99.9900000000000000001", "1e99999999"}},
	} {
		for status, values := range map[int][]string{200: tt.accepted, 422: tt.rejected} {
			for _, value := range values {
				body := fmt.Sprintf(`{%q:`+tt.format+`}`, tt.field, value)
				request{"POST", "/x", asJSON, body, status, ""}.send(t, m)
				request{"POST", "/x", asForm, tt.field + "=" + value, status, ""}.send(t, m)
				request{"GET", "/x?" + tt.field + "=" + value, "", "", status, ""}.send(t, m)
			}
		}
	}

	for _, q := range []request{
		{"GET", "/x?price=.01&weight=01.1&serial=010", "", "", 200, `"serial":10`},
		{"GET", "/x?rates=&rates=0.07&rates=+0.19", "", "", 200, "[0.07,0.19]"},
		{"GET", "/x?weight=1.2", "", "", 422, `maximum: 1.2 is greater than 1.1"`},
		{"GET", "/x?tax=0.08", "", "", 422, `enum: 0.08 does not equal any of: [0.07 0.19]"`},
		{"POST", "/x", asJSON, `{"price":1e-99999999}`, 422, `"field":"price"`},
	} {
		q.send(t, m)
	}
}
