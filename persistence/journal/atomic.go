package journal

import (
	"context"
	"errors"
	"fmt"
)

// MaxAtomic is the maximum number of appends in one atomic write. It is the limit of DynamoDB.
const MaxAtomic = 100

// Transactor is implemented by a store that can write to multiple streams atomically. All
// built-in stores implement it.
//
// Do not use [As] to find a Transactor. As would skip wrappers around the store, so the
// write could bypass encryption, for example. Instead, each wrapper must implement
// Transactor by calling [AppendAtomic] on the store that it wraps.
type Transactor interface {
	// AppendAtomic writes either all appends of the batch or none. If an append is
	// rejected, AppendAtomic returns the same error as [Streams.Append] would. A
	// transaction can span nodes, so the store must accept a valid Token even if another
	// node claimed that shard.
	//
	// An append that changes nothing (see [Append.Empty]) acts as a precondition: the store
	// checks the append's Token and Expected fields, but writes nothing.
	//
	// A batch may contain multiple appends to one stream. These appends must be adjacent
	// and have the same Token and Expected. Only the last one may contain events, a
	// snapshot or deletions. Each earlier one only records a Command or an Alias.
	AppendAtomic(ctx context.Context, batch []Append) error
}

// AppendAtomic calls the AppendAtomic method of store. It returns an error that wraps
// [errors.ErrUnsupported] if store is not a [Transactor].
func AppendAtomic(ctx context.Context, store Streams, batch []Append) error {
	t, ok := store.(Transactor)
	if !ok {
		return fmt.Errorf("journal: %T must implement journal.Transactor to store transactions: %w", store, errors.ErrUnsupported)
	}
	return t.AppendAtomic(ctx, batch)
}

// Empty reports whether the append changes nothing.
func (a *Append) Empty() bool { return a.Command == nil && a.Alias == nil && a.keepsHistory() }

func (a *Append) keepsHistory() bool {
	return len(a.Events) == 0 && a.Snapshot == nil && !a.Forget && !a.EraseReplies
}

// CheckAtomic validates the batch of an atomic write, as [Append.Check] validates a single
// append. Every [Transactor] calls it before writing.
func CheckAtomic(batch []Append) error {
	if len(batch) > MaxAtomic {
		return &TooLargeError{What: "atomic write, counted in appends,", Size: len(batch), Limit: MaxAtomic}
	}
	for i := range batch {
		a := &batch[i]
		check := a.Check
		if a.Empty() {
			check = a.Stream.Check
		}
		if err := check(); err != nil {
			return err
		}
		for k := range i {
			if b := &batch[k]; b.Stream.ID == a.Stream.ID && b.Stream.Type == a.Stream.Type && (batch[i-1].Stream != a.Stream || !b.mayPrecede(a)) {
				return &InvalidError{Field: "atomic write", Reason: "has conflicting appends to one stream"}
			}
		}
	}
	return nil
}

// mayPrecede reports whether next may follow a in the same stream and the same atomic write.
func (a *Append) mayPrecede(next *Append) bool {
	// a must only record a command, so that both appends expect the same sequence number.
	return !a.Empty() && a.keepsHistory() && a.Token == next.Token && a.Expected == next.Expected &&
		!next.Empty() && !next.EraseReplies && !a.SharesRecord(next)
}
