package dns

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
)

// parallelLookups limits the concurrent lookups of SRV targets. The size of a DNS response limits their total number.
const parallelLookups = 32

// querySRV returns the addresses of all SRV targets that can be resolved. It fails only if a lookup has failed and no
// other has found an address.
func (d *Discovery) querySRV(ctx context.Context) ([]discovery.Target, error) {
	// If some records are malformed, LookupSRV returns the others along with an error.
	_, records, failure := d.cfg.Resolver.LookupSRV(ctx, "", "", d.cfg.Query)
	if isNotFound(failure) {
		failure = nil
	}

	var targets []discovery.Target
	for i, r := range d.lookupTargets(ctx, records) {
		if r.err != nil {
			failure = cmp.Or(failure, fmt.Errorf("target %q: %w", r.host, r.err))
		}
		for _, ip := range r.ips {
			if t := (discovery.Target{Host: r.host, IP: ip, Port: int(records[i].Port)}); !slices.Contains(targets, t) {
				targets = append(targets, t)
			}
		}
	}

	switch {
	case failure == nil:
		d.unresolved = ""
	case len(targets) == 0:
		return nil, failure
	case d.unresolved == "":
		d.unresolved = fmt.Sprintf("some SRV targets of %q cannot be resolved", d.cfg.Query)
		d.cfg.Logger.WarnContext(ctx, "some srv targets cannot be resolved", slog.String("query", d.cfg.Query), slog.Any("error", failure))
	}
	return targets, nil
}

// resolved is the result of the lookup of one SRV target.
type resolved struct {
	host string
	ips  []netip.Addr
	err  error
}

// lookupTargets returns one result for each record.
func (d *Discovery) lookupTargets(ctx context.Context, records []*net.SRV) []resolved {
	// A server that never responds must leave time to return the other targets.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*9/10)
		defer cancel()
	}

	results := make([]resolved, len(records))
	slots := make(chan struct{}, parallelLookups)
	var wg sync.WaitGroup
	for i, record := range records {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			r := &results[i]
			r.host = strings.TrimSuffix(record.Target, ".")
			r.ips, r.err = d.lookupAddresses(ctx, r.host)
		})
	}
	wg.Wait()
	return results
}
