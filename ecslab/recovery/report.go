package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
)

// result is what was measured for a row.
type result struct {
	row    row
	values []time.Duration
	// atRest is how long it takes to ask all shards of a node at once when nothing is
	// wrong: the measure of the machine.
	atRest time.Duration
	// failed requests, by kind, where none may fail.
	failed map[string]int
	notes  []string
}

// addFailures adds failed requests.
func (r *result) addFailures(kinds map[string]int) {
	for kind, n := range kinds {
		if r.failed == nil {
			r.failed = map[string]int{}
		}
		r.failed[kind] += n
	}
}

func (r *result) sortedValues() []time.Duration { return slices.Sorted(slices.Values(r.values)) }

// problems says why the result makes the program fail: a value over the row's limit,
// failed requests, too few values.
func (r *result) problems(factor float64, repetitions int) []string {
	var found []string
	repetitions = r.row.repetitions(repetitions)
	if n := len(r.values); n < repetitions {
		found = append(found, fmt.Sprintf("%s: measured %d times only, want %d", r.row.name, n, repetitions))
	}
	if worst, limit := report.Quantile(r.sortedValues(), 1), r.row.limit(factor, r.atRest); worst > limit {
		found = append(found, fmt.Sprintf("%s: the worst is %v, more than %v", r.row.name, round(worst), round(limit)))
	}
	for _, kind := range slices.Sorted(maps.Keys(r.failed)) {
		found = append(found, fmt.Sprintf("%s: failed %d times: %s", r.row.name, r.failed[kind], kind))
	}
	return found
}

// verdict compares with the targets themselves.
func (r *result) verdict() string {
	all := r.sortedValues()
	switch {
	case len(all) == 0:
		return "not measured"
	case len(r.failed) > 0, report.Quantile(all, 1) > r.row.worst, r.row.target > 0 && report.Quantile(all, .5) > r.row.target:
		return "missed"
	}
	return "met"
}

// table is all results, as Markdown that people can read as it is.
func table(results []*result) string {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 1, ' ', 0)
	line := func(cells ...string) {
		_, _ = fmt.Fprintln(w, "| "+strings.Join(cells, "\t| ")+"\t|") // a strings.Builder does not fail
	}
	line("", "target, median", "target, worst", "median", "p90", "worst", "n", "failed", "target")
	line("---", "---", "---", "---", "---", "---", "---", "---", "---")
	for _, r := range results {
		all, target, failed := r.sortedValues(), "", 0
		if r.row.target > 0 {
			target = round(r.row.target).String()
		}
		for _, n := range r.failed {
			failed += n
		}
		line(r.row.what, target, round(r.row.worst).String(),
			round(report.Quantile(all, .5)).String(), round(report.Quantile(all, .9)).String(), round(report.Quantile(all, 1)).String(),
			fmt.Sprint(len(all)), fmt.Sprint(failed), r.verdict())
	}

	_ = w.Flush()
	for _, r := range results {
		for _, note := range r.notes {
			fmt.Fprintf(&out, "\n%s: %s\n", r.row.name, note)
		}
	}
	return out.String()
}

// round keeps three digits or so.
func round(d time.Duration) time.Duration {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond)
	case d >= 10*time.Millisecond:
		return d.Round(time.Millisecond)
	}
	return d.Round(100 * time.Microsecond)
}

// sheet has the results of the rows that are wanted.
type sheet struct{ results []*result }

// newSheet returns a sheet for rows, named with commas between; "" means all.
func newSheet(names string) (*sheet, error) {
	s := &sheet{}
	wanted := strings.FieldsFunc(names, func(r rune) bool { return r == ',' || r == ' ' })
	var known []string
	for _, r := range recoveryRows() {
		known = append(known, r.name)
		if len(wanted) == 0 || slices.Contains(wanted, r.name) {
			s.results = append(s.results, &result{row: r})
		}
	}
	for _, name := range wanted {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("-rows: there is no row %q: they are %s", name, strings.Join(known, ", "))
		}
	}
	return s, nil
}

// wants reports whether one of the rows is wanted.
func (s *sheet) wants(names ...string) bool {
	return slices.ContainsFunc(s.results, func(r *result) bool { return slices.Contains(names, r.row.name) })
}

// resultOf returns the result of a row, one that is shown nowhere for a row that is not
// wanted.
func (s *sheet) resultOf(name string) *result {
	is := func(r *result) bool { return r.row.name == name }
	if i := slices.IndexFunc(s.results, is); i >= 0 {
		return s.results[i]
	}
	all := recoveryRows()
	return &result{row: all[slices.IndexFunc(all, func(r row) bool { return r.name == name })]}
}
