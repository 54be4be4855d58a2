// Package vetcases holds the programs on which holdfastvet is tested. They are in testdata, with a
// comment on each line that must be reported. All other lines are correct, and must not be reported.
package vetcases
