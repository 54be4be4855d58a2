//go:build !unix

package connections

import "net"

// hasBacklog reports that the kernel's queue is unknown.
func hasBacklog(net.Listener) (waiting, known bool) { return false, false }
