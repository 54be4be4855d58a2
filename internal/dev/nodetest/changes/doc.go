// Package changes tests the checks that stop a release of a program which would misread its stored data: the
// comparison of fields at startup, and holdfast.CheckStore.
package changes
