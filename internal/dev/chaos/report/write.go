package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// Write writes the page, the figures and the requests to path with .html, .json and
// .jsonl at the end.
func Write(path string, r *Result, records []load.Record) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	figures, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}

	page, err := Page(r)
	if err != nil {
		return err
	}
	out, err := os.Create(path + ".jsonl")
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}

	return errors.Join(
		load.Write(out, records), out.Close(),
		os.WriteFile(path+".json", append(figures, '\n'), 0o644),
		os.WriteFile(path+".html", page, 0o644),
	)
}

// Text formats the result for a terminal.
func (r *Result) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s, seed %d: %d tasks, %d requests at %d/s in %v; formed in %v\n", r.Name, r.Seed, r.Tasks, r.Requests, r.Rate, round(r.Took), round(r.Formed))
	fmt.Fprintf(&b, "  %s; p50 %v, p99 %v, p99.9 %v, worst %v; the load was late by at most %v\n", formatClasses(r.Classes), round(r.Latency.P50), round(r.Latency.P99), round(r.Latency.P999), round(r.Latency.Max), round(r.Late))
	for _, kind := range slices.Sorted(maps.Keys(r.Errors)) {
		fmt.Fprintf(&b, "  %6d %s\n", r.Errors[kind], kind)
	}

	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "  n\tfault\ton\tfrom\tlasts\treported after\trecovered after\tdisturbed for\trequests\tfailed\tunknown\tp99.9")
	for _, f := range r.Faults {
		settled := "-"
		if f.Settled > 0 {
			settled = round(f.Settled - f.From).String()
		}
		on := f.On
		if f.Missed != "" {
			on = "missed: " + f.Missed
		}
		if f.Error != "" {
			on += " (not confirmed)"
		}
		_, _ = fmt.Fprintf(w, "  %d\t%s\t%s\t%v\t%v\t%s\t%s\t%v\t%d\t%d\t%d\t%v\n", f.N, f.Kind, on, round(f.From), round(f.To-f.From), orNone(f.Named), settled, round(f.Disturbed), f.Requests, f.Failed, f.Unknown, round(f.Latency.P999))
	}
	_ = w.Flush() // a strings.Builder takes everything

	other := r.Classes[load.Failed] + r.Classes[load.Unknown]
	for _, f := range r.Faults {
		other -= f.Failed + f.Unknown
	}
	if other > 0 {
		fmt.Fprintf(&b, "  %d requests failed or got no response before the first fault\n", other)
	}

	for _, f := range r.Faults {
		if f.Told != nil {
			fmt.Fprintf(&b, "  %d %s, reported after %v for %v: %s\n     remedy: %s\n     outcome: %s\n", f.N, f.Kind, round(f.Told.After), round(f.Told.Over-f.Told.After), f.Told.What, f.Told.Do, f.Told.Outcome)
		}
	}

	if r.Owners.Touches > 0 || r.Searched.Accounts > 0 {
		fmt.Fprintf(&b, "  owners: %d entities, %d activations, %d of %d reports confirmed; linearizability: %d accounts with %d operations, %d checked partially, %d undecided\n",
			r.Owners.Entities, r.Owners.Activations, r.Owners.Proofs, r.Owners.Touches, r.Searched.Accounts, r.Searched.Operations, r.Searched.Cut, r.Searched.Undecided)
	}

	width := 10
	for _, c := range r.Checks {
		if !isRemark(c) {
			width = max(width, len(c.Name)+1)
		}
	}
	for _, c := range r.Checks {
		if !isRemark(c) {
			fmt.Fprintf(&b, "  %-*s %s\n", width, c.Name, formatViolations(c.Found))
		} else if !isWarning(c) { // the caller prints those with the verdict
			fmt.Fprintf(&b, "  %s\n", c.Name)
		}
	}

	for _, v := range r.Violations {
		fmt.Fprintf(&b, "  VIOLATION %v\n", v)
	}
	if r.Incomplete != "" {
		fmt.Fprintf(&b, "  INCOMPLETE %s\n", strings.ReplaceAll(r.Incomplete, "\n", "\n    "))
	}
	return b.String()
}

func formatViolations(n int) string {
	if n == 1 {
		return "1 violation"
	}
	return fmt.Sprint(n, " violations")
}

func formatClasses(of map[load.Class]int) string {
	var parts []string
	for _, c := range []load.Class{load.OK, load.Refused, load.Failed, load.Unknown} {
		parts = append(parts, fmt.Sprintf("%d %s", of[c], c))
	}
	return strings.Join(parts, ", ")
}

func round(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(10 * time.Millisecond)
}
