//go:build !linux

package connections

import (
	"net"
	"time"
)

// IsAbandoned returns false, because the state of a connection is known only on Linux.
func IsAbandoned(net.Conn, bool, time.Duration) bool { return false }
