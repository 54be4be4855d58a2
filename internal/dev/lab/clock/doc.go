// Package clock (for Holdfast's own use) shifts the wall clock of one running process. It also works
// for static Go programs, which have no C library to replace.
//
// Programs read the time through the vDSO, which the kernel maps into each process. [Set] patches one
// process's vDSO to jump to a few instructions in the unused end of the mapping, which call the kernel
// and add an offset. The monotonic clock is unaffected, as when an operator or a time server steps the
// clock. Time namespaces cannot do this, because they shift only the monotonic clock.
//
// The package requires root on linux/amd64. [Missing] reports unmet requirements.
package clock
