// Package toolchain tests the behavior of whole nodes where the supported versions of Go differ. The CI step toolchain
// runs it with the newest one.
package toolchain
