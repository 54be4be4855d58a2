package report

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
)

const ms, s = time.Millisecond, time.Second

// example is ten seconds of ten requests each with two faults: the first fails three
// requests and delays one; of the second nobody feels anything.
func example() (*Result, []load.Record) {
	var records []load.Record
	for i := range 100 {
		due := time.Duration(i) * 100 * ms
		r := load.Record{N: i, Kind: load.Deposit, Due: due, Sent: due, Done: due + time.Duration(1+i%5)*ms, Class: load.OK}
		switch i {
		case 29: // under way when the fault begins
			r.Class, r.Error, r.Done = load.Unknown, "connection ended", 3100*ms
		case 31, 32:
			r.Class, r.Error = load.Failed, "connection refused"
		case 33:
			r.Done = due + 400*ms
		}
		records = append(records, r)
	}

	r := &Result{
		Name: "example <1>", Seed: 9, Rate: 10, Tasks: 3, Target: "paper", Took: 10 * s, Command: "chaos run",
		Faults: []Fault{
			{Done: nemesis.Done{Fault: nemesis.Fault{N: 1, Kind: nemesis.Kill}, On: "t1", From: 3 * s, To: 3 * s, Settled: 5 * s}},
			{Done: nemesis.Done{Fault: nemesis.Fault{N: 2, Kind: nemesis.Pause, Lasts: s}, On: "t2", From: 6 * s, To: 7 * s, Settled: 8 * s}},
		},
		Shards: []Shards{{At: s, Of: map[string]int{"t1": 500, "t2": 500}}, {At: 4 * s, Of: map[string]int{"t2": 1000}}},
		Checks: []Check{{"ledger", 0}},
	}
	r.Summarize(records)
	return r, records
}

func TestFaultImpactOnRequests(t *testing.T) {
	r, _ := example()
	first, second := r.Faults[0], r.Faults[1]
	if first.Failed != 2 || first.Unknown != 1 || first.Disturbed != 3300*ms+400*ms-3*s || first.Requests != 21 {
		t.Errorf("got %+v, want 2 failed, 1 unknown, disturbed for 700ms, 21 requests", first)
	}
	if second.Failed+second.Unknown != 0 || second.Disturbed != 0 || second.Requests != 20 {
		t.Errorf("got %+v, want nothing felt by 20 requests", second)
	}
	if r.Classes[load.OK] != 97 || r.Errors["failed: connection refused"] != 2 || len(r.Series) != 10 || r.Series[3].Classes[load.Failed] != 2 {
		t.Errorf("got %v, %v, %d seconds", r.Classes, r.Errors, len(r.Series))
	}
	if r.Latency.P50 != 3*ms || r.Latency.Max != 400*ms {
		t.Errorf("got latency %+v", r.Latency)
	}
}

// The rows must account for every failure, even if the target has reported its recovery too early.
func TestFailuresAfterEarlySettling(t *testing.T) {
	r, records := example()
	records[5].Class, records[95].Class = load.Failed, load.Failed
	r.Faults = []Fault{{Done: r.Faults[0].Done}, {Done: r.Faults[1].Done}}
	r.Faults[0].Settled = 3*s + ms
	r.Summarize(records)
	if first := r.Faults[0]; first.Failed != 2 || first.Settled < 3200*ms || r.Faults[1].Failed != 1 {
		t.Errorf("got %+v, want 2 failures until 3.2s, and 1 for the second fault", r.Faults)
	}
	if text := r.Text(); !strings.Contains(text, "1 requests failed or got no response before the first fault") {
		t.Errorf("the report omits the first failure:\n%s", text)
	}
}

func TestPageIsSelfContained(t *testing.T) {
	r, _ := example()
	page, err := Page(r)
	if err != nil {
		t.Fatal(err)
	}

	text := string(page)
	for _, want := range []string{"example &lt;1&gt;", "no violations", "fault 1: kill on t1", "connection refused", "polyline", "seed 9", "hsl("} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}

	for _, never := range []string{"http:", "https:", "<script", "ZgotmplZ", "src=", "@import", "url("} {
		if strings.Contains(text, never) {
			t.Errorf("the page has %q: it must need nothing else", never)
		}
	}

	r.Violations = []check.Violation{{Rule: check.NothingLost, About: "account 7", Text: "<lost>"}}
	if page, err = Page(r); err != nil || !strings.Contains(string(page), ">1 violation<") || !strings.Contains(string(page), "&lt;lost&gt;") {
		t.Errorf("a violation is not shown, or not escaped: %v", err)
	}
}

func TestLongRunHasLimitedChartSize(t *testing.T) {
	r := &Result{Took: 2 * time.Hour}
	for i := range 7200 {
		at := time.Duration(i) * s
		r.Series = append(r.Series, Point{At: at, Classes: map[load.Class]int{load.OK: 500}, Latency: Latency{P50: ms}})
		r.Shards = append(r.Shards, Shards{At: at, Of: map[string]int{fmt.Sprint("t", i/100): 1000}})
	}
	if page, err := Page(r); err != nil || len(page) > 2<<20 {
		t.Errorf("got %d bytes, %v; want at most 2 MiB", len(page), err)
	}
}

func TestTableFromResultFiles(t *testing.T) {
	dir := t.TempDir()
	r, records := example()
	if err := Write(filepath.Join(dir, "example"), r, records); err != nil {
		t.Fatal(err)
	}

	all, err := ReadDir(dir)
	if err != nil || len(all) != 1 {
		t.Fatalf("got %d results, %v", len(all), err)
	}
	page := filepath.Join(dir, "page.md")
	if err := os.WriteFile(page, []byte("before\n"+markFrom+"\nold\n"+markTo+"\nafter\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Insert(page, Table(all)); err != nil {
		t.Fatal(err)
	}

	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"before\n", "after\n", "| kill | paper | 1 | 700ms | 700ms | 2s | 2s | – | 2 | 1 | 21 |", "| pause | paper | 1 | 0s | 0s | 1s |"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("got %s\nwant %q in it", text, want)
		}
	}

	if strings.Contains(string(text), "old") {
		t.Error("the old table is still there")
	}
	if err := Insert(filepath.Join(dir, "example.html"), "x"); err == nil {
		t.Error("a page without marks: got nil, want an error")
	}
	if _, err := ReadDir(t.TempDir()); err == nil {
		t.Error("no files: got nil, want an error")
	}
}

func TestQuantilesAreMeasuredValues(t *testing.T) {
	ten := []time.Duration{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}
	tests := []struct {
		all  []time.Duration
		q    float64
		want time.Duration
	}{
		{nil, .5, 0},
		{[]time.Duration{7}, .999, 7},
		{ten, 0, 1},
		{ten, .5, 5},
		{ten, .9, 9},
		{ten, .99, 10},
		{ten, 1, 10},
	}
	for _, tt := range tests {
		if got := Quantile(tt.all, tt.q); got != tt.want {
			t.Errorf("quantile %v of %d: got %d, want %d", tt.q, len(tt.all), got, tt.want)
		}
	}
}
