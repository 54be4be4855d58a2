// Package nodetest contains black-box tests that start whole nodes through the
// public API of package holdfast.
package nodetest
