// Package valuediff compares and prints values of a user's types.
//
//	[Compare] the first difference between two values, such as before and after their codec
//	[Text]    a value as Go source, to copy it into a test
//
// Two values are equal if a program that reads them sees no difference, even if reflect.DeepEqual does.
// Examples are a time with and without a monotonic clock reading, an empty list and nil, and JSON texts with
// different white space.
package valuediff
