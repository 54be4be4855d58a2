package report

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Marks between which a page has the table.
const (
	markFrom = "<!-- chaos-report: begin -->"
	markTo   = "<!-- chaos-report: end -->"
)

// Whole returns the time from the start of the fault until the target had recovered.
func (f Fault) Whole() time.Duration { return round(f.Settled - f.From) }

// ReadDir reads the results of all runs in a directory.
func ReadDir(dir string) ([]Result, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("report: there are no JSON files in %s; copy the results of a run there", dir)
	}

	var all []Result
	var errs []error
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			errs = append(errs, fmt.Errorf("report: %w", err))
			continue
		}
		var r Result
		if err := json.Unmarshal(text, &r); err != nil {
			errs = append(errs, fmt.Errorf("report: %s: %w", name, err))
			continue
		}
		all = append(all, r)
	}
	return all, errors.Join(errs...)
}

// Table returns two Markdown tables: one row for each run, and one for each kind of fault.
func Table(all []Result) string {
	var b strings.Builder
	b.WriteString("| run | seed | target | store | tasks | requests/s | time | requests | faults | failed | no response | p99.9 | violations |\n")
	b.WriteString("|---|---|---|---|---|---|---|---|---|---|---|---|---|\n")
	type key struct{ kind, target string }
	felt := map[key][]Fault{}
	for _, r := range all {
		if r.Incomplete != "" {
			r.Name += " (incomplete)"
		}
		fmt.Fprintf(&b, "| %s | %d | %s | %s | %d | %d | %v | %d | %d | %d | %d | %v | %d |\n",
			r.Name, r.Seed, r.Target, r.Store, r.Tasks, r.Rate, r.Took.Round(time.Second), r.Requests, len(r.Faults), r.Classes["failed"], r.Classes["unknown"], round(r.Latency.P999), len(r.Violations))
		for _, f := range r.Faults {
			// Where faults overlap it cannot be told which of them is felt.
			if f.Settled > 0 && f.Missed == "" {
				k := key{string(f.Kind), r.Target}
				felt[k] = append(felt[k], f)
			}
		}
	}

	b.WriteString("\n| fault | target | times | disturbed for, median | worst | time to recover, median | worst | time to report, worst | failed | no response | requests |\n")
	b.WriteString("|---|---|---|---|---|---|---|---|---|---|---|\n")
	var keys []key
	for k := range felt {
		keys = append(keys, k)
	}

	slices.SortFunc(keys, func(a, c key) int { return cmp.Or(cmp.Compare(a.kind, c.kind), cmp.Compare(a.target, c.target)) })
	for _, k := range keys {
		var disturbed, whole []time.Duration
		var named time.Duration
		var failed, unknown, requests int
		for _, f := range felt[k] {
			disturbed, whole = append(disturbed, f.Disturbed), append(whole, f.Settled-f.To)
			named = max(named, f.Named)
			failed, unknown, requests = failed+f.Failed, unknown+f.Unknown, requests+f.Requests
		}
		slices.Sort(disturbed)
		slices.Sort(whole)
		fmt.Fprintf(&b, "| %s | %s | %d | %v | %v | %v | %v | %s | %d | %d | %d |\n", k.kind, k.target, len(disturbed),
			round(Quantile(disturbed, .5)), round(Quantile(disturbed, 1)), round(Quantile(whole, .5)), round(Quantile(whole, 1)), orNone(named), failed, unknown, requests)
	}
	return b.String()
}

// orNone is a time, and a dash for none.
func orNone(d time.Duration) string {
	if d == 0 {
		return "–"
	}
	return round(d).String()
}

// Insert replaces the text between the two marks of a page with the table.
func Insert(page, table string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	before, rest, ok := strings.Cut(string(text), markFrom)
	_, after, ended := strings.Cut(rest, markTo)
	if !ok || !ended {
		return fmt.Errorf("report: %s must contain the lines %s and %s", page, markFrom, markTo)
	}
	return os.WriteFile(page, []byte(before+markFrom+"\n\n"+table+"\n"+markTo+after), 0o644)
}
