package api

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Release 14 nodes: this file decides whether a key may have records without aliases, which need further lookups.
//
// Such a node derives the ID of a single command by one of two schemes, which do not recognize each other's retries.
// It first reserves the current day for its scheme in the request log. If one of the last days belongs to the other
// scheme, it reserves nothing, and uses the scoped ID unless an earlier attempt has received the unscoped one.
//
// This release takes part as a node with scopedIDs. After a rollback, all nodes therefore continue with its IDs.

// A scheme is a way to derive the ID of a single command from its key. The values are stored.
type scheme string

const (
	// ownedIDs assigns the unscoped ID to the first owner.
	ownedIDs scheme = "owned"
	// scopedIDs assigns a scoped ID to each owner, and needs no records.
	scopedIDs scheme = "scoped"
)

const (
	oneDay = 24 * time.Hour
	// lookBack is the number of earlier days whose reservations prevent one for the other scheme.
	lookBack = 2
	// startRowPrefix is followed by the name of a cluster. The row has the time at which the cluster started to record
	// aliases, or the zero time if it has always done so.
	startRowPrefix = journal.Reserved + "keys/"
)

// legacy describes what earlier releases may have stored within the retention period.
type legacy struct {
	// unaliased is set if requests may have run without aliases.
	unaliased bool
	// owned is set if nodes may have used ownedIDs. It implies unaliased.
	owned bool
}

// day is the number of days since the Unix epoch.
type day int64

func today() day { return day(time.Now().Unix() / int64(oneDay/time.Second)) }

// schemes caches the calendar of each entity type for a day.
type schemes struct {
	calendars sync.Map // calendarKey to *cachedCalendar
}

type calendarKey struct {
	entityType string
	reserves   bool
}

type cachedCalendar struct {
	// reading is held while the store is consulted.
	reading once.Lock
	latest  atomic.Pointer[calendar]
}

// calendar is the knowledge of one day about an entity type.
type calendar struct {
	day day
	// start is the content of the cluster's start row.
	start time.Time
	// owned is set if a day within the retention period is reserved for ownedIDs.
	owned bool
}

// legacy describes the records that earlier releases may have stored for the key in an entity type. Only the first
// call of a day uses the store.
func (k *key) legacy(ctx context.Context, entityType string) (legacy, error) {
	node := k.mux.node
	c, err := k.mux.schemes.current(ctx, node, k.log, calendarKey{node.TypeName(entityType), k.mux.hasSenders()})
	if err != nil {
		return legacy{}, err
	}

	// Release 14 nodes: they always use ownedIDs for a key with the prefix, without a reservation.
	kept, retention := strings.HasPrefix(k.text, journal.KeepPrefix), retentionOf(node)
	if kept {
		retention = max(retention, journal.KeepFor)
	}
	recent := time.Since(c.start) < retention+oneDay // the additional day covers the update itself
	return legacy{unaliased: recent || c.owned, owned: c.owned || (recent && kept)}, nil
}

func retentionOf(node *holdfast.Node) time.Duration {
	if store, ok := journal.As[interface{ Retention() time.Duration }](node.Journal()); ok {
		return store.Retention()
	}
	return oneDay
}

// current returns today's calendar.
func (s *schemes) current(ctx context.Context, node *holdfast.Node, log *requestlog.Log, of calendarKey) (*calendar, error) {
	known, ok := s.calendars.Load(of)
	if !ok {
		known, _ = s.calendars.LoadOrStore(of, &cachedCalendar{reading: once.NewLock()})
	}
	cached, _ := known.(*cachedCalendar)
	if c := cached.latest.Load(); c != nil && c.day == today() {
		return c, nil
	}
	if _, err := log.Admit(ctx); err != nil {
		return nil, err
	}

	select {
	case cached.reading <- struct{}{}:
		defer cached.reading.Unlock()
	case <-ctx.Done():
		return nil, notRecordedError(ctx.Err())
	}
	if c := cached.latest.Load(); c != nil && c.day == today() {
		return c, nil
	}

	c := &calendar{day: today()}
	var err error
	if c.start, err = readStart(ctx, node, log); err != nil {
		return nil, notRecordedError(err)
	}
	days := int(min(retentionOf(node), journal.KeepFor)/oneDay) + 1
	if c.owned, err = c.consult(ctx, log, of, max(days, lookBack)); err != nil {
		return nil, err
	}
	cached.latest.Store(c)
	return c, nil
}

// notRecordedError hides the cause from errors.Is, because a failure of the request log is not one of the command.
func notRecordedError(cause error) error {
	return sharding.Errorf(sharding.Unavailable, "the idempotency key cannot be recorded: %s", cause.Error())
}

// readStart returns the content of the cluster's start row, which it creates if necessary.
func readStart(ctx context.Context, node *holdfast.Node, log *requestlog.Log) (start time.Time, err error) {
	name := startRowPrefix + node.ClusterName()
	row, err := node.Journal().ReadClaim(ctx, name)
	if err != nil {
		return start, err
	}

	if row.Version == 0 {
		isNew, err := log.IsNew(ctx)
		if err != nil {
			return start, err
		}
		if !isNew {
			start = time.Now().UTC()
		}
		if row, _, err = node.Journal().SwapClaim(ctx, name, 0, journal.Claim{Owner: start.Format(time.RFC3339)}); err != nil {
			return start, err
		}
	}
	return time.Parse(time.RFC3339, row.Owner)
}

// consult reports whether today or one of the given number of earlier days is reserved for ownedIDs. If possible, it
// reserves today and yesterday for scopedIDs. Two nodes whose clocks disagree about the date thus compete for one record.
func (c *calendar) consult(ctx context.Context, log *requestlog.Log, of calendarKey, days int) (owned bool, err error) {
	// anyOwned checks a range of days, counted backwards from today.
	anyOwned := func(from, to int, reserve bool) (bool, error) {
		var checks []func(context.Context) (bool, error)
		for ago := from; ago <= to; ago++ {
			name := requestlog.Name{Keep: true}.Child("scheme", of.entityType, int64(c.day)-int64(ago))
			checks = append(checks, func(ctx context.Context) (_ bool, err error) {
				var s scheme
				if reserve {
					s, err = requestlog.Put(ctx, log, name, scopedIDs)
				} else {
					s, _, err = requestlog.Get[scheme](ctx, log, name)
				}
				return s == ownedIDs, err
			})
		}
		return anyOf(ctx, checks...)
	}

	owned, err = anyOwned(0, lookBack, false)
	if !owned && err == nil && of.reserves {
		owned, err = anyOwned(0, 1, true)
	}
	if owned || err != nil {
		return owned, err
	}
	return anyOwned(lookBack+1, days, false)
}
