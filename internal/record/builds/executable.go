package builds

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync"
)

// Executable returns twelve hexadecimal digits that identify the running program, or "" if its file cannot be read. They
// are the start of the file's SHA-256 hash.
func Executable() string { return executable() }

//nolint:gochecknoglobals // a property of the process
var executable = sync.OnceValue(func() string {
	f, err := os.Open("/proc/self/exe") // unlike the path, it still refers to this program after an update
	if err != nil {
		path, _ := os.Executable()
		if f, err = os.Open(path); err != nil {
			return ""
		}
	}
	defer func() { _ = f.Close() }()

	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return ""
	}
	return fmt.Sprintf("%.6x", h.Sum(nil))
})
