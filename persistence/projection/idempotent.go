package projection

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// NoTx is a placeholder for the transaction argument of handlers whose view has no
// transactions.
type NoTx struct{}

// Idempotent returns a view for a handler that cannot use a SQL transaction, for example
// because it calls another service. Each event is delivered at least once, so the handler
// must tolerate repeated events.
//
// The view records the projection's progress in store after the handler has returned. If
// store is nil, the view uses the node's journal. A process cannot record progress for a
// slice that another process has taken over.
func Idempotent(store journal.Streams) *InJournal {
	return &InJournal{store: store, rowsPerStream: streamRows, held: map[Key]*heldRow{}}
}

// streamRows is the number of rows of a slice that are written to one stream before the next stream begins.
// Each row replaces the previous one, but a store may keep a key for each deleted event, as DynamoDB does,
// with at most 10 GB for a stream. Stored positions depend on this number.
const streamRows = 10_000_000

// InJournal stores the positions of a projection in a journal.
type InJournal struct {
	store journal.Streams
	// rowsPerStream is streamRows, except in tests.
	rowsPerStream uint64
	// source is the entity type of the events, if they are known to be in the same store.
	source string

	mu   sync.Mutex
	held map[Key]*heldRow
}

// heldRow is a row as its process knows it, with the number of rows written so far.
type heldRow struct {
	Row
	outcomes
	written uint64
}

var _ View[NoTx] = (*InJournal)(nil)

// idempotent marks a view whose handler tolerates repeated events.
func (*InJournal) idempotent() {}

// withStore is called by Bind.
func (v *InJournal) withStore(store journal.Journal, source string) View[NoTx] {
	if v.store != nil {
		return v
	}
	bound := Idempotent(store)
	bound.source = source
	return bound
}

const (
	// rowEvent and the others are the types of events that the view writes.
	rowEvent    = "row"
	skipEvent   = "skip"
	activeEvent = "active"
	// activeID is the ID of the stream with the active version.
	activeID = "active"
)

// errUnbound is the error of a view without a store.
var errUnbound = errors.New("projection: Idempotent(nil) uses the node's journal: bind the projection first, or pass a store")

// storeGrace is how long storing the result of a handler may take after the handler's context is done.
const storeGrace = 5 * time.Second

// storedRow is a row as JSON in the journal. Package carry reads it, too.
type storedRow struct {
	Position
	Owner   string
	Updated time.Time
	Stuck   *Stuck `json:",omitempty"`
	Source  string `json:",omitempty"`
	outcomes
}

// rowStream returns the stream of a slice's rows, which is fenced by slice and version. Skip requests have a stream
// with a separate fence, because their sender does not own the slice.
func rowStream(k Key, part uint64) journal.Stream {
	st := journal.Stream{Shard: journal.Shard{Type: k.Name + record.PositionsSuffix + strconv.Itoa(k.Version), Index: k.Slice}, ID: strconv.Itoa(k.Slice)}
	if part > 0 {
		st.ID += "/" + strconv.FormatUint(part, 10)
	}
	return st
}

func skipStream(k Key) journal.Stream {
	return journal.Stream{Shard: journal.Shard{Type: k.Name + record.OperationsSuffix, Index: k.Slice}, ID: fmt.Sprintf("v%d/%d", k.Version, k.Slice)}
}

func activeStream(name string) journal.Stream {
	return journal.Stream{Shard: journal.Shard{Type: name + record.OperationsSuffix, Index: journal.Slices}, ID: activeID}
}

// readValue reads the only event of a stream of this view.
func (v *InJournal) readValue(ctx context.Context, st journal.Stream, into any) (seq uint64, token journal.Token, err error) {
	if v.store == nil {
		return 0, token, errUnbound
	}
	return record.Latest(ctx, v.store, st, into)
}

// readRow reads the last row of a slice, the number of rows written so far, and the token of the last one.
func (v *InJournal) readRow(ctx context.Context, k Key) (row storedRow, written uint64, token journal.Token, err error) {
	for part := uint64(0); ; part++ {
		var last storedRow
		seq, t, err := v.readValue(ctx, rowStream(k, part), &last)
		if err != nil {
			return row, 0, token, err
		}
		if seq > 0 {
			row, written, token = last, part*v.rowsPerStream+seq, t
		}
		if seq < v.rowsPerStream {
			return row, written, token, nil
		}
	}
}

// Claim implements View.
func (v *InJournal) Claim(ctx context.Context, k Key, generation, epoch uint64, owner string) (Row, error) {
	if v.store == nil {
		return Row{}, errUnbound
	}
	token, err := v.store.Claim(ctx, rowStream(k, 0).Shard, generation, epoch, owner)
	if err != nil {
		return Row{}, asSuperseded(k, err)
	}

	stored, written, _, err := v.readRow(ctx, k)
	if err != nil {
		return Row{}, err
	}
	h := &heldRow{Row{Key: k, Position: stored.Position, Token: token, Owner: owner, Updated: stored.Updated, Stuck: stored.Stuck}, stored.outcomes, written}
	v.mu.Lock()
	defer v.mu.Unlock()
	if now := v.held[k]; now == nil || now.Token.Compare(token) < 0 {
		v.held[k] = h
	}
	return h.Row, nil
}

// Update implements View.
func (v *InJournal) Update(ctx context.Context, k Key, t journal.Token, _, to Position, f func(ctx context.Context, tx NoTx) error) error {
	h, err := v.heldBy(k, t)
	if err != nil {
		return err
	}
	if f != nil {
		if err := f(ctx, NoTx{}); err != nil {
			return err
		}
		// The handler's effects cannot be rolled back, so they are recorded even if it has used up its time.
		var cancel context.CancelFunc
		ctx, cancel = wait.Linger(ctx, storeGrace)
		defer cancel()
	}

	next := h.Row
	next.Position, next.Stuck = to, nil
	return v.write(ctx, h, next)
}

// Report implements View.
func (v *InJournal) Report(ctx context.Context, k Key, t journal.Token, s Stuck) (Row, error) {
	h, err := v.heldBy(k, t)
	if err != nil {
		return Row{}, err
	}
	next := h.Row
	next.Stuck = &s
	if err := v.write(ctx, h, next); err != nil {
		return Row{}, err
	}
	next.Skip, err = v.readSkipRequest(ctx, k, next.Stuck)
	return next, err
}

// attachOutcomes sets the outcomes for the following writes of a row, and returns the previous ones.
func (v *InJournal) attachOutcomes(k Key, t journal.Token, o outcomes) (previous outcomes) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if h := v.held[k]; h != nil && h.Token == t {
		previous, h.outcomes = h.outcomes, o
	}
	return previous
}

// rewrite writes a row again, with the outcomes that were attached since.
func (v *InJournal) rewrite(ctx context.Context, k Key, t journal.Token) error {
	h, err := v.heldBy(k, t)
	if err != nil {
		return err
	}
	return v.write(ctx, h, h.Row)
}

func (v *InJournal) heldBy(k Key, t journal.Token) (heldRow, error) {
	if v.store == nil {
		return heldRow{}, errUnbound
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	h := v.held[k]
	if h == nil || h.Token != t {
		e := &SupersededError{Key: k, Held: t}
		if h != nil {
			e.Current = h.Token
		}
		return heldRow{}, e
	}
	return *h, nil
}

func (v *InJournal) write(ctx context.Context, h heldRow, next Row) error {
	next.Updated = time.Now().Round(0).UTC()
	part := h.written / v.rowsPerStream
	seq, err := record.Overwrite(ctx, v.store, rowStream(h.Key, part), h.Token, h.written%v.rowsPerStream, rowEvent, storedRow{next.Position, next.Owner, next.Updated, next.Stuck, v.source, h.outcomes})
	if err != nil {
		return asSuperseded(h.Key, err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if now := v.held[h.Key]; now != nil && now.Token == h.Token {
		v.held[h.Key] = &heldRow{next, h.outcomes, part*v.rowsPerStream + seq}
	}
	return nil
}

func asSuperseded(k Key, err error) error {
	if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
		return &SupersededError{Key: k, Held: fenced.Held, Current: fenced.Current}
	}
	return err
}

// Rows implements View.
func (v *InJournal) Rows(ctx context.Context, name string, version int) ([]Row, error) {
	var out []Row
	for slice := range journal.Slices {
		row, found, err := v.fullRow(ctx, Key{name, version, slice})
		if err != nil {
			return nil, err
		}
		if found {
			out = append(out, row)
		}
	}
	return out, nil
}

// fullRow reads the row of a slice, including a request to skip an event.
func (v *InJournal) fullRow(ctx context.Context, k Key) (row Row, found bool, err error) {
	stored, written, token, err := v.readRow(ctx, k)
	if err != nil || written == 0 {
		return Row{}, false, err
	}
	row = Row{Key: k, Position: stored.Position, Token: token, Owner: stored.Owner, Updated: stored.Updated, Stuck: stored.Stuck}
	row.Skip, err = v.readSkipRequest(ctx, k, row.Stuck)
	return row, true, err
}

// readSkipRequest returns the request to skip the event at which a slice is stuck, if any.
func (v *InJournal) readSkipRequest(ctx context.Context, k Key, s *Stuck) (*EventID, error) {
	if s == nil {
		return nil, nil
	}
	var order EventID
	if _, _, err := v.readValue(ctx, skipStream(k), &order); err != nil || order != s.ID() {
		return nil, err
	}
	return &order, nil
}

// Skip implements View.
func (v *InJournal) Skip(ctx context.Context, k Key, id EventID) error {
	stored, _, _, err := v.readRow(ctx, k)
	if err != nil {
		return err
	}
	if stored.Stuck == nil || stored.Stuck.ID() != id {
		return fmt.Errorf("%w: %s, event %d of %q", ErrNotStuck, k, id.Seq, id.Entity)
	}
	return v.writeShared(ctx, skipStream(k), skipEvent, id)
}

// writeShared writes to a stream without an owner. The last process that claims it may write.
func (v *InJournal) writeShared(ctx context.Context, st journal.Stream, typ string, value any) error {
	token, seq, err := v.claimShared(ctx, st, new(json.RawMessage))
	if err != nil {
		return err
	}
	return record.Replace(ctx, v.store, st, token, seq, typ, value)
}

// claimShared claims a stream without an owner, and reads its value.
func (v *InJournal) claimShared(ctx context.Context, st journal.Stream, into any) (_ journal.Token, seq uint64, _ error) {
	token, err := v.store.Claim(ctx, st.Shard, 1, 1, "projection")
	if fenced, ok := errors.AsType[*journal.FencedError](err); ok { // an import has claimed the shard
		token, err = v.store.Claim(ctx, st.Shard, fenced.Current.Generation, fenced.Current.Epoch, "projection")
	}
	if err != nil {
		return token, 0, err
	}
	seq, written, err := v.readValue(ctx, st, into)
	if err == nil && written.Generation > token.Generation { // imported under another shard; tokens must not decrease
		if _, err := v.store.Claim(ctx, st.Shard, written.Generation, written.Epoch, "projection"); err != nil {
			return token, 0, err
		}
		return v.claimShared(ctx, st, into)
	}
	return token, seq, err
}

// modifyShared changes the value of a stream without an owner. It stores nothing if change returns false. If another
// writer interferes, it starts again until ctx is done.
func modifyShared[T any](ctx context.Context, v *InJournal, st journal.Stream, typ string, change func(*T) bool) error {
	for retry := (wait.Backoff{Min: 10 * time.Millisecond, Max: time.Second, Jitter: 1}); ; {
		var value T
		start := time.Now()
		token, seq, err := v.claimShared(ctx, st, &value)
		if err == nil && change(&value) {
			err = record.Replace(ctx, v.store, st, token, seq, typ, value)
		}
		_, fenced := errors.AsType[*journal.FencedError](err)
		_, conflict := errors.AsType[*journal.ConflictError](err)
		// Each attempt fences the others, so the pauses must be long enough for one attempt to run alone.
		took := time.Since(start)
		retry.Min, retry.Max = max(retry.Min, took), max(retry.Max, 16*took)
		if (!fenced && !conflict) || !wait.Sleep(ctx, retry.Next()) {
			return err
		}
	}
}

// Active returns the version of the named projection that readers should use. It returns 0
// until the first version has caught up with the journal.
//
// Active needs access to a journal. If you passed nil to [Idempotent], call Active on the
// view that [Bound.View] returns.
func (v *InJournal) Active(ctx context.Context, name string) (int, error) {
	return v.Switch(ctx, name, 0)
}

// SetActive implements Activator.
func (v *InJournal) SetActive(ctx context.Context, name string, version int) error {
	if v.store == nil {
		return errUnbound
	}
	return v.writeShared(ctx, activeStream(name), activeEvent, version)
}

// Switch implements View.
func (v *InJournal) Switch(ctx context.Context, name string, version int) (int, error) {
	var active int
	if _, _, err := v.readValue(ctx, activeStream(name), &active); err != nil || version <= active {
		return active, err
	}
	// Another version may have been activated since, so the comparison is repeated under the claim.
	err := modifyShared(ctx, v, activeStream(name), activeEvent, func(stored *int) bool {
		higher := version > *stored
		active = max(version, *stored)
		*stored = active
		return higher
	})
	if err != nil {
		return 0, err
	}
	return active, nil
}
