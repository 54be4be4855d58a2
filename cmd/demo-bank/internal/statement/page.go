package statement

import (
	"context"
	"encoding/json"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// page collects the changes that a batch of events makes to a [Table], so that each item is written once.
type page struct {
	lines map[place]*change
	// seen is the last event of each account.
	seen map[string]uint64
}

type place struct {
	account string
	line    uint64
}

// change is a pending update of a line.
type change struct {
	// seq is the sequence number of the latest event that affects the line.
	seq        uint64
	attributes item
	// posted is set if the line is new.
	posted bool
}

// applyEvent adds an event to a page.
func (v *Table) applyEvent(_ context.Context, p *page, e projection.Envelope[bank.Event]) error {
	p.seen[e.Entity] = e.Seq
	switch event := e.Event.(type) {
	case bank.Posted:
		line, err := json.Marshal(stored{e.Seq, event, e.Time})
		if err != nil {
			return err
		}
		c := &change{seq: e.Seq, attributes: key(e.Entity, e.Seq), posted: true}
		c.attributes[attrLine] = text(string(line))
		if event.ID != "" { // an index key must not be empty
			c.attributes["c"] = text(event.ID)
		}
		p.lines[place{e.Entity, e.Seq}] = c
	case bank.Commented:
		at := place{e.Entity, event.Of}
		c := p.lines[at]
		if c == nil {
			c = &change{attributes: item{}}
			p.lines[at] = c
		}
		c.seq, c.attributes[attrComment] = e.Seq, text(event.Text)
	}
	return nil
}

// maxConcurrentWrites limits the number of concurrent writes for a page.
const maxConcurrentWrites = 8

// write stores the lines before the accounts' positions, so that a position never covers a missing line.
func (v *Table) write(ctx context.Context, p *page) error {
	lines, linesCtx := errgroup.WithContext(ctx)
	lines.SetLimit(maxConcurrentWrites)
	for at, c := range p.lines {
		lines.Go(func() error {
			if c.posted {
				return v.items.Put(linesCtx, c.seq, c.attributes)
			}
			return v.items.Update(linesCtx, c.seq, key(at.account, at.line), c.attributes)
		})
	}
	if err := lines.Wait(); err != nil {
		return err
	}

	accounts, accountsCtx := errgroup.WithContext(ctx)
	accounts.SetLimit(maxConcurrentWrites)
	for account, seq := range p.seen {
		accounts.Go(func() error { return v.items.Put(accountsCtx, seq, key(account, 0)) })
	}
	return accounts.Wait()
}

// pages keeps the projection's positions in the journal. It writes a page's changes before its position, so
// events are delivered again if the second write fails.
type pages struct {
	*projection.InJournal
	table *Table
}

var _ projection.View[*page] = pages{}

// Claim implements projection.View. Copying a journal to another table copies the positions but not the lines,
// so a slice that is new to this table starts from the first event.
func (v pages) Claim(ctx context.Context, k projection.Key, generation, epoch uint64, owner string) (projection.Row, error) {
	row, err := v.InJournal.Claim(ctx, k, generation, epoch, owner)
	if err != nil {
		return row, err
	}
	begun, err := v.table.hasStartedSlice(ctx, k.Slice)
	if err != nil || begun {
		return row, err
	}
	if err := v.InJournal.Update(ctx, k, row.Token, row.Position, projection.Position{}, nil); err != nil {
		return row, err
	}
	row.Position, row.Stuck = projection.Position{}, nil
	return row, v.table.startSlice(ctx, k.Slice)
}

// Update implements projection.View.
func (v pages) Update(ctx context.Context, k projection.Key, held journal.Token, from, to projection.Position, f func(ctx context.Context, p *page) error) error {
	if f == nil {
		return v.InJournal.Update(ctx, k, held, from, to, nil)
	}
	return v.InJournal.Update(ctx, k, held, from, to, func(ctx context.Context, _ projection.NoTx) error { return v.fillAndWrite(ctx, f) })
}

// fillAndWrite lets f fill a new page, and writes that page to the table.
func (v pages) fillAndWrite(ctx context.Context, f func(ctx context.Context, p *page) error) error {
	p := &page{lines: map[place]*change{}, seen: map[string]uint64{}}
	if err := f(ctx, p); err != nil {
		return err
	}
	return v.table.write(ctx, p)
}
