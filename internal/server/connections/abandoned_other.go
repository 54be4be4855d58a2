//go:build !linux

package connections

import "net"

// IsAbandoned returns false, because the state of a connection is known only on Linux.
func IsAbandoned(net.Conn, bool) bool { return false }
