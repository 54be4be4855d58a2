// Package report makes figures of a run, a page to look at, and a table of many
// runs.
//
// The page is one file without a script or a request to anywhere: charts are drawn into it.
// Next to it lie the figures as JSON, from which [Table] makes the summary in
// [Chaos results], and the requests, one a line.
//
// [Chaos results]: https://github.com/holdfast-go/holdfast/blob/main/docs/reference/chaos-results.md
package report
