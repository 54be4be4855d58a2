//go:build unix

package connections

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasBacklog reports whether a connection waits in the kernel's queue. known is false if l is not a socket.
func hasBacklog(l net.Listener) (waiting, known bool) {
	socket, known := l.(syscall.Conn)
	return known && inspectSocket(socket, func(fd int) bool {
		for {
			if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0); !errors.Is(err, unix.EINTR) {
				return n > 0
			}
		}
	}), known
}

// inspectSocket returns the result of f for the descriptor of a socket, or false if the socket is closed.
func inspectSocket(socket syscall.Conn, f func(fd int) bool) (result bool) {
	raw, err := socket.SyscallConn()
	if err != nil || raw.Control(func(fd uintptr) { result = f(int(fd)) }) != nil {
		return false
	}
	return result
}
