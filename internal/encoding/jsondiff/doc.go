// Package jsondiff compares how different versions of a program encode the same value in JSON.
//
//	[Repeats]  whether a request repeats an earlier one, apart from empty fields
//	[Compare]  which fields a program would lose if it wrote back a value that it has read
//	[Check]    whether a value probably lacks a field that was renamed
//	[Complete] a text that shows which fields its type had
//
// Between releases, a Go type gains, loses and renames fields. JSON does not report that: it skips members
// that the type does not have, and fields that were not stored are zero. This package finds the difference in
// the text.
//
// Because it compares texts, numbers keep all their digits, and types with their own encoding are compared,
// too. Texts that are not JSON are not compared.
package jsondiff
