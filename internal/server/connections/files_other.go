//go:build !unix

package connections

// processFiles implements files.measure for systems without a limit on descriptors.
func processFiles() (open, limit int) { return 0, 0 }
