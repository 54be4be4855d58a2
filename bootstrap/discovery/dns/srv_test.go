package dns_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery/dns"
	"github.com/holdfast-go/holdfast/bootstrap/internal/lookup"
)

// slowZone needs 50 ms for each address. It fails for the host "broken", and never responds for "silent".
type slowZone struct{ *zone }

func (z slowZone) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	time.Sleep(50 * time.Millisecond)
	switch host {
	case "broken":
		return nil, &net.DNSError{Err: "server misbehaving", Name: host, IsTemporary: true}
	case "silent":
		<-ctx.Done()
	}
	return z.zone.LookupNetIP(ctx, network, host)
}

func TestSRVReturnsResolvableTargets(t *testing.T) {
	for _, c := range []struct {
		healthy int
		failing string
	}{{500, ""}, {3, "broken"}, {3, "silent"}, {0, "broken"}} {
		synctest.Test(t, func(t *testing.T) {
			z := &zone{hosts: map[string][]netip.Addr{}}
			if c.failing != "" {
				z.srv = append(z.srv, &net.SRV{Target: c.failing + ".", Port: 9002})
			}
			for i := range c.healthy {
				host := fmt.Sprint("pod-", i)
				z.hosts[host] = []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})}
				z.srv = append(z.srv, &net.SRV{Target: host + ".", Port: 9002})
			}

			d := newDiscovery(t, dns.Config{Query: "_management._tcp.svc.local", SRV: true, Resolver: slowZone{z}})
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			for range 2 { // the second result is cached
				targets, gaps, err := lookup.Discover(ctx, d)
				if c.healthy == 0 {
					if err == nil || !strings.Contains(err.Error(), c.failing) {
						t.Errorf("%+v: got %v, want an error with the target", c, err)
					}
				} else if err != nil || len(targets) != c.healthy || (gaps.Missing != "") != (c.failing != "") {
					t.Errorf("%+v: got %d targets, gaps %+v and %v", c, len(targets), gaps, err)
				}
			}
		})
	}
}
