package main

import (
	"strings"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestResultFailsBeyondRowLimits(t *testing.T) {
	speed := row{name: "speed", target: 20 * ms, worst: 100 * ms}
	promise := row{name: "promise", worst: 100 * ms, exact: true}
	tests := []struct {
		name    string
		result  result
		verdict string
		problem string // "" for none
	}{
		{"within its targets", result{row: speed, values: []time.Duration{10 * ms, 20 * ms, 100 * ms}}, "met", ""},
		{"slow in the median", result{row: speed, values: []time.Duration{21 * ms, 22 * ms}}, "missed", ""},
		{"over the worst, a busy machine", result{row: speed, values: []time.Duration{1 * ms, 150 * ms}}, "missed", ""},
		{"over what a busy machine explains", result{row: speed, values: []time.Duration{1 * ms, 151 * ms}}, "missed", "the worst is 151ms, more than 150ms"},
		{"slow for a slow machine", result{row: speed, values: []time.Duration{1 * ms, 180 * ms}, atRest: 20 * ms}, "missed", ""},
		{"over what a slow machine explains", result{row: speed, values: []time.Duration{1 * ms, 181 * ms}, atRest: 20 * ms}, "missed", "the worst is 181ms, more than 180ms"},
		{"a late answer", result{row: promise, values: []time.Duration{1 * ms, 200 * ms}}, "missed", ""},
		{"a promise broken", result{row: promise, values: []time.Duration{1 * ms, 201 * ms}, atRest: 20 * ms}, "missed", "the worst is 201ms, more than 200ms"},
		{"a failed request", result{row: speed, values: []time.Duration{1 * ms, 1 * ms}, failed: map[string]int{"reset": 2}}, "missed", "failed 2 times: reset"},
		{"too few values", result{row: speed, values: []time.Duration{1 * ms}}, "met", "measured 1 times only, want 2"},
		{"no value", result{row: speed}, "not measured", "measured 0 times only"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := tt.result.verdict(); got != tt.verdict {
				t.Errorf("verdict: got %s, want %s", got, tt.verdict)
			}
			got := strings.Join(tt.result.problems(1.5, 2), "\n")
			if (tt.problem == "" && got != "") || !strings.Contains(got, tt.problem) {
				t.Errorf("problems: got %q, want %q", got, tt.problem)
			}
		})
	}
}

func TestRowsAreChosenByName(t *testing.T) {
	s, err := newSheet("voters, kill")
	if err != nil {
		t.Fatal(err)
	}
	if !s.wants("move", "voters") || s.wants("move", "cut") || len(s.results) != 2 {
		t.Errorf("got %d results, want kill and voters", len(s.results))
	}

	s.resultOf("kill").values = append(s.resultOf("kill").values, ms)
	s.resultOf("move").values = append(s.resultOf("move").values, ms)
	if text := table(s.results); !strings.Contains(text, s.resultOf("kill").row.what) || strings.Contains(text, s.resultOf("move").row.what) {
		t.Errorf("got\n%s, want kill in it and move not", text)
	}
	if s, err := newSheet(""); err != nil || len(s.results) != len(recoveryRows()) {
		t.Errorf("all rows: got %v, %v", s, err)
	}
	if _, err := newSheet("kil"); err == nil || !strings.Contains(err.Error(), `no row "kil"`) {
		t.Errorf("got %v, want that there is no such row", err)
	}
}

func TestEveryRowHasALimitAndANameOfItsOwn(t *testing.T) {
	seen := map[string]bool{}
	for _, r := range recoveryRows() {
		if r.name == "" || seen[r.name] || r.what == "" || r.worst <= 0 || r.target > r.worst {
			t.Errorf("row %+v: want a name of its own, a worst, and a target that is not above it", r)
		}
		seen[r.name] = true
	}
}
