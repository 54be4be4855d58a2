package main

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// table is a table with its header as the first row.
type table [][]string

// withoutEmpty returns the table without the columns that are empty in all rows.
func (t table) withoutEmpty() table {
	out := make(table, len(t))
	for column := range t[0] {
		used := false
		for _, row := range t[1:] {
			used = used || (row[column] != "" && row[column] != "-")
		}
		for i, row := range t {
			if used {
				out[i] = append(out[i], row[column])
			}
		}
	}
	return out
}

// oneLine escapes line ends and tabs in ids, so that one id does not look like two rows.
var oneLine = strings.NewReplacer("\n", `\u000a`, "\t", `\u0009`) //nolint:gochecknoglobals // a constant

// String returns the table with aligned columns.
func (t table) String() string {
	var widths []int
	t = slices.Clone(t)
	for n, row := range t {
		row = slices.Clone(row)
		t[n] = row
		for i, cell := range row {
			cell = oneLine.Replace(cell)
			row[i] = cell
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}

	var b strings.Builder
	for _, row := range t {
		var line strings.Builder
		for i, cell := range row {
			line.WriteString(cell)
			line.WriteString(strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+2))
		}
		b.WriteString(strings.TrimRight(line.String(), " "))
		b.WriteByte('\n')
	}
	return b.String()
}

// lineWidth is the width of a terminal.
const lineWidth = 80

// wrapLines breaks lines that are longer than lineWidth. The rest is indented to the last column of
// the line.
func wrapLines(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		under := strings.LastIndex(line, "  ") + 2
		if under < 2 || under > lineWidth/2 {
			under = len(line) - len(strings.TrimLeft(line, " ")) + 2
		}
		for utf8.RuneCountInString(line) > lineWidth {
			at := strings.LastIndexByte(line[:min(len(line), lineWidth+1)], ' ')
			if at <= under {
				break // the word is longer than a line
			}
			b.WriteString(line[:at] + "\n")
			line = strings.Repeat(" ", under) + line[at+1:]
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}
