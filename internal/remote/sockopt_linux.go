package remote

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytes bounds the unsent data in the kernel's buffer. Small messages cannot pass it, and on a slow link
// it would grow to megabytes.
const unsentBytes = 128 << 10

// socketOptions limits how long sent bytes may stay unacknowledged by the other host.
// Keep-alive probes do not help there, because none are sent while data is in flight. It
// also limits what waits in the kernel.
func socketOptions(k KeepAlive) func(string, string, syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		var err error
		if cerr := c.Control(func(fd uintptr) {
			err = errors.Join(
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int((k.Time+k.Timeout).Milliseconds())),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytes),
			)
		}); cerr != nil {
			return fmt.Errorf("remote: set socket options: %w", cerr)
		}
		if err != nil {
			return fmt.Errorf("remote: set socket options: %w", err)
		}
		return nil
	}
}

// writeNow writes what the socket takes without waiting.
func writeNow(fd uintptr, b []byte) (n int, err error) {
	for {
		n, err = unix.Write(int(fd), b)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN):
			return 0, nil
		}
		return max(n, 0), err
	}
}
