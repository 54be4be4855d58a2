package remote

import "net"

// DefaultHost returns the address at which other nodes reach a node that listens on bindHost. If that means all
// addresses, it is the machine's first IPv4 address that is neither loopback nor link-local, or else 127.0.0.1.
func DefaultHost(bindHost string) string {
	if bound, err := net.ResolveIPAddr("ip", bindHost); err == nil && bound.IP != nil && !bound.IP.IsUnspecified() {
		return bound.IP.String()
	}

	addrs, _ := net.InterfaceAddrs() // without a list, only loopback is known to exist
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}
