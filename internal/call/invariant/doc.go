// Package invariant switches on consistency checks inside the library for this module's own tests.
//
// A test package calls [Enable] in TestMain. No other program can import this package, so production code and
// users' tests only read one boolean. Unlike a build tag, the switch applies to every run of those tests and
// needs no second compilation.
//
// The test kits check users' functions regardless of the switch, and filter the results with [Mistakes].
package invariant
