//go:build !linux

package remote

import "syscall"

// socketOptions does nothing on systems without these options.
func socketOptions(KeepAlive) func(string, string, syscall.RawConn) error { return nil }

// writeNow writes nothing, so that another goroutine sends the packet.
func writeNow(uintptr, []byte) (int, error) { return 0, nil }
