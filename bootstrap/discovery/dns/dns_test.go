package dns_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/dns"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/discoverytest"
)

// zone is a resolver.
type zone struct {
	hosts map[string][]netip.Addr
	srv   []*net.SRV
	err   error
	asked atomic.Int32
}

func (z *zone) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	z.asked.Add(1)
	if network != "ip" {
		return nil, fmt.Errorf("got network %q, want ip", network)
	}
	if err := cmpErr(ctx, z.err); err != nil {
		return nil, err
	}
	if len(z.hosts[host]) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return z.hosts[host], nil
}

func (z *zone) LookupSRV(ctx context.Context, _, _, name string) (string, []*net.SRV, error) {
	z.asked.Add(1)
	if err := cmpErr(ctx, z.err); err != nil {
		return "", nil, err
	}
	if len(z.srv) == 0 {
		return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return name, z.srv, nil
}

func cmpErr(ctx context.Context, err error) error {
	if err == nil {
		err = ctx.Err()
	}
	return err
}

func newDiscovery(t *testing.T, cfg dns.Config) *dns.Discovery {
	t.Helper()
	d, err := dns.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestConformance(t *testing.T) {
	t.Run("addresses", func(t *testing.T) {
		discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
			t.Helper()
			z := &zone{hosts: map[string][]netip.Addr{}}
			for _, w := range want {
				z.hosts["svc.local"] = append(z.hosts["svc.local"], w.IP)
			}
			return newDiscovery(t, dns.Config{Query: "svc.local", Resolver: z})
		}})
	})
	t.Run("services", func(t *testing.T) {
		discoverytest.Run(t, discoverytest.Suite{
			Targets: []discovery.Target{
				{Host: "a.local", IP: netip.MustParseAddr("10.0.0.2"), Port: 9002},
				{Host: "b.local", IP: netip.MustParseAddr("fd00::1"), Port: 9003},
			},
			New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
				t.Helper()
				z := &zone{hosts: map[string][]netip.Addr{}}
				for _, w := range want {
					z.hosts[w.Host] = []netip.Addr{w.IP}
					z.srv = append(z.srv, &net.SRV{Target: w.Host + ".", Port: uint16(w.Port)})
				}
				return newDiscovery(t, dns.Config{Query: "_management._tcp.svc.local", SRV: true, Resolver: z})
			},
		})
	})
}

func TestOneLookupPerPollingInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := &zone{hosts: map[string][]netip.Addr{"svc.local": {netip.MustParseAddr("10.0.0.1")}}}
		d := newDiscovery(t, dns.Config{Query: "svc.local", PollingInterval: 5 * time.Second, Resolver: z})
		for range 11 {
			if got, err := d.Discover(t.Context()); err != nil || len(got) != 1 {
				t.Fatalf("got %v, %v, want one target", got, err)
			}
			time.Sleep(time.Second)
		}
		if z.asked.Load() != 3 {
			t.Errorf("11 s: got %d look-ups, want 3, one every 5 s", z.asked.Load())
		}
	})
}

// A failed lookup must not look like an empty result.
func TestFailedLookupReturnsError(t *testing.T) {
	for name, err := range map[string]error{
		"timeout":      &net.DNSError{Err: "i/o timeout", Name: "svc.local", IsTimeout: true},
		"server fails": &net.DNSError{Err: "server misbehaving", Name: "svc.local", IsTemporary: true},
		"other":        errors.New("no network"),
	} {
		t.Run(name, func(t *testing.T) {
			for _, srv := range []bool{false, true} {
				d := newDiscovery(t, dns.Config{Query: "svc.local", SRV: srv, Resolver: &zone{err: err}})
				got, failure := d.Discover(t.Context())
				if !errors.Is(failure, err) || got != nil {
					t.Errorf("SRV %v: got %v, %v, want no targets and the error", srv, got, failure)
				}
			}
		})
	}
}

func TestReadyOnlyServiceIsRejected(t *testing.T) {
	for host, refused := range map[string]bool{"": false, "127.0.0.1": true} {
		t.Setenv("KUBERNETES_SERVICE_HOST", host)
		synctest.Test(t, func(t *testing.T) {
			z := &zone{hosts: map[string][]netip.Addr{}}
			d := newDiscovery(t, dns.Config{Query: "bank-nodes", PollingInterval: time.Second, Resolver: z})
			ask := func(what string, targets int, refused bool) {
				t.Helper()
				got, err := d.Discover(t.Context())
				if len(got) != targets || (err != nil) != refused || (refused && !strings.Contains(err.Error(), "set publishNotReadyAddresses: true")) {
					t.Errorf("%s, KUBERNETES_SERVICE_HOST %q: got %v, %v, want %d targets, refused %v", what, host, got, err, targets, refused)
				}
			}
			ask("a new Service", 0, false)
			time.Sleep(10 * time.Second)
			ask("after 10 s", 0, refused)
			z.hosts["bank-nodes"] = []netip.Addr{netip.MustParseAddr("10.0.0.1")}
			time.Sleep(time.Second)
			ask("a pod is listed", 1, false)
			delete(z.hosts, "bank-nodes")
			time.Sleep(time.Second)
			ask("and no longer", 0, false)
		})
	}
}

func TestEightAnswersAreWarnedAboutOnce(t *testing.T) {
	var log bytes.Buffer
	z := &zone{hosts: map[string][]netip.Addr{}}
	for i := range 8 {
		z.hosts["svc.local"] = append(z.hosts["svc.local"], netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
	}
	d := newDiscovery(t, dns.Config{Query: "svc.local", PollingInterval: time.Nanosecond, Resolver: z, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for range 3 {
		if _, err := d.Discover(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Count(log.String(), "eight answers"); got != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", got, &log)
	}
}

func TestAnswersAreSortedWithoutDuplicatesAndUnmapped(t *testing.T) {
	z := &zone{hosts: map[string][]netip.Addr{"svc.local": {
		netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("::ffff:10.0.0.2"), netip.MustParseAddr("10.0.0.9"),
	}}}
	got, err := newDiscovery(t, dns.Config{Query: "svc.local", Port: 9002, Resolver: z}).Discover(t.Context())
	if err != nil || len(got) != 2 || got[0].Addr(1) != "10.0.0.2:9002" || got[1].Addr(1) != "10.0.0.9:9002" {
		t.Errorf("got %v, %v, want 10.0.0.2:9002 and 10.0.0.9:9002", got, err)
	}
}

func TestAllProblemsOfAConfigurationAreReported(t *testing.T) {
	_, err := dns.New(dns.Config{Query: "a b", SRV: true, Port: 70000, PollingInterval: -1})
	for _, want := range []string{"Config.Query", "Config.Port is 70000: use", "carry their own", "Config.PollingInterval"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}
