// Package report (for Holdfast's own use) produces statistics and an HTML page for a chaos run, and a
// summary of multiple runs.
//
// The page is a single file with embedded charts, and has no scripts or external resources. The same
// directory holds the requests, one per line, and the statistics as JSON. [Table] builds the published
// [Chaos results] from the JSON files.
//
// [Chaos results]: https://github.com/holdfast-go/holdfast/blob/main/docs/internals/fault-injection.md#chaos-results
package report
