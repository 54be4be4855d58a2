// Package idioms tests common ways to write a function that may run again. Each idiom gets an error and a crash
// after each of its calls, and must have the same outcome as without a failure.
//
// Package compat also runs the table on the latest release. The variable
// HOLDFAST_IDIOM_RESULTS is the path of a file that receives the results.
package idioms
