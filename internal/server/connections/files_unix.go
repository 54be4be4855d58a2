//go:build unix

package connections

import (
	"errors"
	"math"
	"os"
	"runtime"
	"syscall"
)

// processFiles implements files.measure.
func processFiles() (open, limit int) {
	var l syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l) != nil {
		return 0, 0
	}
	limit = int(min(l.Cur, math.MaxInt32))
	path := "/dev/fd"
	if runtime.GOOS == "linux" {
		path = "/proc/self/fd"
		if info, err := os.Stat(path); err == nil && info.Size() > 0 { // Linux 6.2 and later report the count
			return int(info.Size()), limit
		}
	}

	dir, err := os.Open(path)
	if errors.Is(err, syscall.EMFILE) {
		return limit, limit
	}
	if err != nil {
		return 0, 0
	}
	defer dir.Close() //nolint:errcheck // it was only read

	for err == nil {
		var names []string
		names, err = dir.Readdirnames(1024)
		open += len(names)
	}
	return open, limit
}
