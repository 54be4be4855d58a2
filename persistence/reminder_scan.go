package persistence

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// The index of reminders is computed by the release that last loaded an entity. A new release, or a
// new configuration, may add reminders or move them earlier, and there is no way to detect that. So
// each node reads the stored entities of a shard once after it has received the shard.

const (
	// scanDelay lets shards finish moving before a scan starts.
	scanDelay = 30 * time.Second
	// A scan lists scanPage streams and then pauses for scanPagePause. It also pauses for
	// scanEntityPause after each entity that it reads.
	scanPage        = 1000
	scanPagePause   = time.Second
	scanEntityPause = 10 * time.Millisecond
	// scanAttempts limits the attempts to check one entity.
	scanAttempts = 10
)

// addReminderWork adds the scan and the report of failures to the definition of a type with
// reminders.
func (e boundEntity) addReminderWork() {
	b := e.b
	if b.reminders == nil {
		return
	}
	e.d.Failures = b.reminders.failures
	if b.remind.settings.SkipReminderScan {
		return
	}
	background := e.d.Background
	e.d.Background = func(ctx context.Context, l sharding.Local) {
		var scan sync.WaitGroup
		defer scan.Wait()
		scan.Go(func() { b.scanReminders(ctx, l) })
		background(ctx, l)
	}
}

// scanReminders scans the shards that the node receives, until ctx is done.
func (b *bound) scanReminders(ctx context.Context, l sharding.Local) {
	r := b.reminders
	store, _ := b.store.(journal.Journal)
	lister, ok := journal.As[journal.Lister](store)
	if !ok {
		r.log.WarnContext(ctx, "the store cannot list entities, so stored entities get new or earlier reminders only when they are next called")
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.received:
		}
		if !wait.Sleep(ctx, scanDelay) {
			return
		}
		shards := map[int]hosted{}
		for s := range l.Hosted() {
			if x := r.index(s.Shard, s.Generation, s.Epoch); !x.scanned.Swap(true) {
				shards[s.Shard] = hosted{s, x}
			}
		}
		if len(shards) > 0 {
			b.scan(ctx, lister, l.Router(), shards)
		}
	}
}

// scan checks all stored entities of the shards.
func (b *bound) scan(ctx context.Context, lister journal.Lister, router sharding.Router, shards map[int]hosted) {
	r := b.reminders
	retry := wait.Backoff{Min: firstRetry, Max: lastRetry}
	for after, pause := journal.Cursor(""), time.Duration(0); wait.Sleep(ctx, pause); {
		listing, cancel := context.WithTimeout(ctx, remindTimeout)
		page, err := lister.ListStreams(listing, after, scanPage)
		cancel()
		if err != nil {
			if ctx.Err() == nil {
				r.log.WarnContext(ctx, "listing entities to check their reminders failed, retrying", slog.Any("error", err))
			}
			pause = retry.Next()
			continue
		}
		for _, st := range page.Streams {
			st.Index = sharding.ShardOf(st.ID, r.numbers.shards)
			if s, ok := shards[st.Index]; ok && st.Type == b.name {
				b.scanEntity(ctx, router, s, st)
			}
		}
		if !page.More {
			return
		}
		retry.Reset()
		after, pause = page.Next, scanPagePause
	}
}

// scanEntity calls checkReminders with retries. It stops if the shard has been reassigned, because
// the new owner scans it again.
func (b *bound) scanEntity(ctx context.Context, router sharding.Router, s hosted, st journal.Stream) {
	r := b.reminders
	retry := wait.Backoff{Min: firstRetry, Max: lastRetry}
	for attempt, pause := 1, scanEntityPause; r.holds(s) && wait.Sleep(ctx, pause); attempt, pause = attempt+1, retry.Next() {
		err := b.checkReminders(ctx, router, s.index, st)
		if err == nil || ctx.Err() != nil {
			return
		}
		if attempt == scanAttempts || isUnreadable(err) {
			r.log.WarnContext(ctx, "checking the reminders of a stored entity failed; they are checked when it is next called", slog.String("entity_id", st.ID), slog.Any("error", err))
			return
		}
	}
}

// checkReminders reads an entity without starting it. If the index lacks its first reminder, it
// calls the entity, which corrects the index.
func (b *bound) checkReminders(ctx context.Context, router sharding.Router, x *index, st journal.Stream) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = unreadable("user code panicked: %v", v)
		}
	}()
	reading, cancel := context.WithTimeout(ctx, lastRetry)
	defer cancel()
	l, err := b.load(reading, record.ForReading(st.Type, st.ID))
	if err != nil || l.Seq == 0 {
		return err
	}
	due, err := b.firstDue(l.State)
	if err != nil {
		return unreadableError{err}
	}
	if due >= x.dueOf(st.ID) {
		return nil
	}
	calling, cancel := context.WithTimeout(ctx, remindTimeout)
	defer cancel()
	if _, err = b.reminders.method.Ask(calling, router, st.ID, struct{}{}); err == nil || due >= x.dueOf(st.ID) {
		return nil // if the reminder itself has failed, it is retried like any other
	}
	if sharding.CodeOf(err) == sharding.Overloaded && x.isFull() {
		return unreadableError{err}
	}
	return fmt.Errorf("adding its reminder: %w", err)
}

// holds reports whether s is still assigned to this node.
func (r *reminders) holds(s hosted) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shards[s.Shard] == s.index
}

// dueOf returns the time of an entity's first reminder, or never.
func (x *index) dueOf(id string) int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e := x.entries[id]; e != nil {
		return e.due
	}
	return never
}

func (x *index) isFull() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.entries) >= maxIndexed
}
