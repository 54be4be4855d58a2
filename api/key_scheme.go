package api

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/sharding"
)

// A scheme is a way to derive the ID of a single command from its key.
//
// The schemes ownedIDs and scopedIDs do not recognize each other's retries, but each of them is compatible with
// transitional. Before a node uses one of the first two for an entity type, it therefore reserves the
// current day for that scheme in the request log. If a recent day belongs to the other scheme, the node uses
// transitional instead, and reserves nothing:
//
//	day          1         2             3             4             5
//	reserved     ownedIDs  ownedIDs      -             -             scopedIDs
//	option off   ownedIDs  ownedIDs      (no such node is left)
//	option on              transitional  transitional  transitional  scopedIDs
//
// The values are stored.
type scheme string

const (
	// ownedIDs assigns the unscoped ID to the first owner.
	ownedIDs scheme = "owned"
	// scopedIDs assigns a scoped ID to each owner, and needs no records.
	scopedIDs scheme = "scoped"
	// transitional assigns the unscoped ID to an owner only if an earlier attempt has received it.
	transitional scheme = "transitional"
)

// lookBack is the number of earlier days whose commands may still be retried. It covers the stores' default retention
// period, and allows another day for differences between clocks.
const lookBack = 2

// day is the number of days since the Unix epoch.
type day int64

func today() day { return day(time.Now().Unix() / (24 * 60 * 60)) }

// schemes caches the scheme of each entity type for a day.
type schemes struct {
	types     once.TypeNamer
	decisions sync.Map // schemeKey to *cachedScheme
}

type schemeKey struct {
	entityType string
	wanted     scheme
}

type cachedScheme struct {
	// deciding is held while the request log is consulted.
	deciding once.Lock
	latest   atomic.Pointer[dailyScheme]
}

type dailyScheme struct {
	day    day
	scheme scheme
}

func (c *cachedScheme) forDay(d day) (scheme, bool) {
	if latest := c.latest.Load(); latest != nil && latest.day == d {
		return latest.scheme, true
	}
	return "", false
}

// current returns either wanted or transitional. Only the first call of a day uses the store.
func (s *schemes) current(ctx context.Context, log *requestlog.Log, entityType string, wanted scheme) (scheme, error) {
	known, ok := s.decisions.Load(schemeKey{entityType, wanted})
	if !ok {
		known, _ = s.decisions.LoadOrStore(schemeKey{entityType, wanted}, &cachedScheme{deciding: once.NewLock()})
	}
	cached, _ := known.(*cachedScheme)
	if decided, ok := cached.forDay(today()); ok {
		return decided, nil
	}
	if _, err := log.Admit(ctx); err != nil {
		return "", err
	}

	select {
	case cached.deciding <- struct{}{}:
		defer cached.deciding.Unlock()
	case <-ctx.Done():
		return "", sharding.Errorf(sharding.Unavailable, "the idempotency key cannot be recorded: %w", ctx.Err())
	}

	d := today()
	if decided, ok := cached.forDay(d); ok {
		return decided, nil
	}
	decided, err := calendar{log, s.types.TypeName(entityType), d}.decide(ctx, wanted)
	if err == nil {
		cached.latest.Store(&dailyScheme{d, decided})
	}
	return decided, err
}

// calendar has the daily records of an entity type.
type calendar struct {
	log        *requestlog.Log
	entityType string
	today      day
}

// The kinds of daily records. Their value is a scheme.
const (
	// reservation is the scheme that may be used alongside transitional.
	reservation = "scheme"
	// transitionMark shows that a node has been waiting for scopedIDs.
	transitionMark = "transition"
)

func (c calendar) name(kind string, daysAgo int) requestlog.Name {
	return requestlog.Name{Keep: true}.Child(kind, c.entityType, int64(c.today)-int64(daysAgo))
}

// decide returns today's scheme.
func (c calendar) decide(ctx context.Context, wanted scheme) (scheme, error) {
	reserved, err := c.read(ctx, reservation)
	if err != nil {
		return "", err
	}
	claim := wanted
	if wanted == scopedIDs && !hasAny(reserved) {
		if claim, err = c.inheritedScheme(ctx); err != nil {
			return "", err
		}
	}

	if !hasOther(reserved, claim) {
		if reserved, err = c.reserve(ctx, reserved, claim); err != nil {
			return "", err
		}
	}

	if !hasOther(reserved, wanted) {
		return wanted, nil
	}
	if wanted == scopedIDs {
		_, err = requestlog.Put(ctx, c.log, c.name(transitionMark, 0), transitional)
	}
	return transitional, err
}

// inheritedScheme returns the scheme that a node with the option must reserve if no recent day is reserved. Earlier
// releases use ownedIDs without a reservation, so the node assumes that they have run until now, unless the log is
// new or a transition has just finished.
func (c calendar) inheritedScheme(ctx context.Context) (scheme, error) {
	present, err := c.read(ctx, transitionMark)
	if err != nil || hasAny(present) {
		return scopedIDs, err
	}
	isNew, err := c.log.IsNew(ctx)
	if isNew {
		return scopedIDs, nil
	}
	return ownedIDs, err
}

// read returns the records of today and the recent days, with "" for a missing one.
func (c calendar) read(ctx context.Context, kind string) ([]scheme, error) {
	return forDays(lookBack+1, func(daysAgo int) (scheme, error) {
		s, _, err := requestlog.Get[scheme](ctx, c.log, c.name(kind, daysAgo))
		return s, err
	})
}

// reserve tries to reserve today and yesterday, and returns their schemes. known is the result of read. Two nodes
// whose clocks disagree about the date still compete for one record.
func (c calendar) reserve(ctx context.Context, known []scheme, s scheme) ([]scheme, error) {
	return forDays(2, func(daysAgo int) (scheme, error) {
		if known[daysAgo] != "" {
			return known[daysAgo], nil
		}
		return requestlog.Put(ctx, c.log, c.name(reservation, daysAgo), s)
	})
}

// forDays calls f concurrently for the latest n days.
func forDays(n int, f func(daysAgo int) (scheme, error)) ([]scheme, error) {
	results, errs := make([]scheme, n), make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { results[i], errs[i] = f(i) })
	}
	all.Wait()
	return results, cmp.Or(errs...)
}

func hasAny(records []scheme) bool { return hasOther(records, "") }

func hasOther(records []scheme, s scheme) bool {
	return slices.ContainsFunc(records, func(r scheme) bool { return r != "" && r != s })
}
