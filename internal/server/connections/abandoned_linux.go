package connections

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// minPatience is the time in milliseconds from which a close counts as giving up. A client that closes its side
// immediately after its request may still read the response.
const minPatience = 500

// IsAbandoned reports whether the client has reset a TCP connection, or has waited and then closed it. If the connection
// is encrypted, every close counts, because the final alert hides how long the client has waited.
//
// If after is positive, a close counts only if the client is known to have waited for that long.
func IsAbandoned(conn net.Conn, encrypted bool, after time.Duration) bool {
	tcp, ok := conn.(*net.TCPConn)
	return ok && inspectSocket(tcp, func(fd int) bool {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return false
		}
		if after > 0 {
			return info.State == unix.BPF_TCP_CLOSE_WAIT && int64(info.Last_data_recv)-int64(info.Last_ack_recv) >= after.Milliseconds()
		}
		waited := encrypted || info.Last_data_recv >= info.Last_ack_recv+minPatience
		return info.State == unix.BPF_TCP_CLOSE || (info.State == unix.BPF_TCP_CLOSE_WAIT && waited)
	})
}
