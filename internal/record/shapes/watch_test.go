package shapes

import "testing"

func TestWatchIgnoresEmptyValues(t *testing.T) {
	for payload, want := range map[string]int{
		`{"lines":[{"tax":0},{"tax":0.5}]}`:                                  1,
		`{"lines":[{"tax":",}"}]}`:                                           1,
		`{"lines":[{"tax":[0]}]}`:                                            1,
		`{"lines":[{"tax":{"a":0,"b":1}}]}`:                                  1,
		`{"lines":[{"tax":{"a":0,"b":""}}]}`:                                 0,
		`{"lines":[{"tax":[],"n":1},{"tax":null},{"tax":""},{"tax":false}]}`: 0,
		`{"tax":1,"lines":[{"tax":0}]}`:                                      0,
		`{"surtax":1,"note":"\"tax\":1"}`:                                    0,
	} {
		w := NewWatch([]Field{{Type: "order", Value: "placed", Version: 2, Path: "lines.tax"}})
		w.Observe("order", "placed", 1, []byte(`{"lines":[{"tax":1}]}`))
		w.Observe("order", "paid", 2, []byte(`{"lines":[{"tax":1}]}`))
		for range 2 {
			w.Observe("order", "placed", 2, []byte(payload))
		}

		if got := len(w.Stored()); got != want {
			t.Errorf("%s: got %d fields, want %d", payload, got, want)
		}
	}
}

func TestWatchReportsTypeOfValue(t *testing.T) {
	for value, want := range map[string]string{`"private"`: `"1234"`, "-1.5": "1", "true": "true", "[2]": "[]", `{"a":2}`: "{}"} {
		w := NewWatch([]Field{{Type: "order", Value: "state", Path: "lines.*.tax"}})
		w.Observe("order", "state", 0, []byte(`{"lines":{"a":{},"b":{"tax":`+value+`}}}`))

		if len(w.Stored()) != 1 {
			t.Fatalf("%s: the field was not reported", value)
		}
		if got := (<-w.Stored()).Sample; got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
