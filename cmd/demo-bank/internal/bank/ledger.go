package bank

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// lagPatience is how long a page of the view waits for the account to say how
// far it is.
const lagPatience = 300 * time.Millisecond

// View has the lines of all accounts some time after they were posted.
type View interface {
	// Lines returns at most limit lines of an account after a sequence number, in
	// the order of their numbers, and the number of the last event of the account
	// that the view has.
	Lines(ctx context.Context, account string, after uint64, limit int) (lines []Line, last uint64, err error)
	// Find returns the latest line of an account with a transaction id; its
	// sequence is 0 if there is none.
	Find(ctx context.Context, account, id string) (line Line, last uint64, err error)
}

// Ledger reads what happened to accounts: from the view, and from the accounts'
// own histories.
type Ledger struct {
	// Client calls the accounts.
	*Client
	// Journal has the histories.
	Journal journal.Streams
	// View is asked first; nil means that there is none.
	View View
}

// Page of a statement.
type Page struct {
	Lines []Line
	// Sequence is how far the account is, and Seen how far this page is made of.
	// Sequence is 0 when the account could not be asked.
	Sequence, Seen uint64
	// Consistent is set when the page has everything that was acknowledged before
	// it was asked for.
	Consistent bool
	// More lines follow the last one.
	More bool
}

// Statement returns at most limit lines of an account after a sequence number.
// With consistent, or without a view, they are read from the account's own
// history.
func (l *Ledger) Statement(ctx context.Context, tenant, accountNo string, after uint64, limit int, consistent bool) (Page, error) {
	if consistent || l.View == nil {
		return l.history(ctx, tenant, accountNo, after, limit)
	}
	account := EntityID(tenant, accountNo)
	lines, last, err := l.View.Lines(ctx, account, after, limit+1)
	if err != nil {
		return Page{}, fmt.Errorf("statement of %s: %w", account, err)
	}
	p := Page{Lines: lines, Seen: last}
	if p.More = len(lines) > limit; p.More {
		p.Lines = lines[:limit]
	}
	// Lines can be read while the account cannot be reached.
	ask, cancel := context.WithTimeout(ctx, lagPatience)
	defer cancel()
	if s, err := l.Balance(ask, tenant, accountNo); err == nil {
		p.Sequence = max(s.Sequence, last)
	}
	return p, nil
}

// history reads a page from the history of the account, which has everything that was
// acknowledged. Comments may come long after their lines: the view has the older ones,
// so behind the page only what the view does not have yet is read.
func (l *Ledger) history(ctx context.Context, tenant, accountNo string, after uint64, limit int) (Page, error) {
	// Asking makes sure that this is the order in which things happened: the owner
	// answers only while it holds the session.
	s, err := l.Balance(ctx, tenant, accountNo)
	if err != nil {
		return Page{}, err
	}
	p := Page{Sequence: s.Sequence, Seen: s.Sequence, Consistent: true}
	account := EntityID(tenant, accountNo)
	var known []Line
	var last uint64
	if l.View != nil {
		if known, last, err = l.View.Lines(ctx, account, after, limit); err != nil {
			known, last = nil, 0 // the history has all of it
		}
	}
	index := map[uint64]int{}
	comment := func(line uint64, text string) {
		if i, ok := index[line]; ok {
			p.Lines[i].Comment = text
		}
	}
	// read takes events in. It stops behind the page where the view goes on.
	read := func(after uint64) error {
		for rec, err := range l.Accounts.Type.History(ctx, l.Journal, account, after) {
			if err != nil {
				return unavailable(err)
			}
			switch e := rec.Event.(type) {
			case Posted:
				if p.More = p.More || len(p.Lines) == limit; p.More {
					if rec.Seq <= last {
						return nil
					}
					continue
				}
				index[rec.Seq] = len(p.Lines)
				p.Lines = append(p.Lines, Line{Sequence: rec.Seq, Posted: e, Time: rec.Time})
			case Commented:
				comment(e.Of, e.Text)
			}
			p.Seen = max(p.Seen, rec.Seq)
		}
		last = 0 // nothing is left
		return nil
	}
	if err := read(after); err != nil {
		return Page{}, err
	}
	if last > 0 {
		for _, line := range known {
			comment(line.Sequence, line.Comment)
		}
		if err := read(last); err != nil {
			return Page{}, err
		}
	}
	p.Sequence = max(p.Sequence, p.Seen)
	return p, nil
}

// Find returns the latest line with a transaction id: from the view, or from
// the part of the history that the view does not have yet. An error is
// ErrNoTransaction, or that the journal cannot be read.
func (l *Ledger) Find(ctx context.Context, tenant, accountNo, id string) (Line, error) {
	account := EntityID(tenant, accountNo)
	var found Line
	var last uint64
	if l.View != nil {
		var err error
		if found, last, err = l.View.Find(ctx, account, id); err != nil {
			found, last = Line{}, 0 // the history has it too
		}
	}
	for rec, err := range l.Accounts.Type.History(ctx, l.Journal, account, last) {
		if err != nil {
			return Line{}, unavailable(err)
		}
		switch e := rec.Event.(type) {
		case Posted:
			if e.ID == id {
				found = Line{Sequence: rec.Seq, Posted: e, Time: rec.Time}
			}
		case Commented:
			if e.Of == found.Sequence {
				found.Comment = e.Text
			}
		}
	}
	if found.Sequence == 0 {
		return Line{}, rejected(ErrNoTransaction, "the account has no transaction %.256q", id)
	}
	return found, nil
}

// Refund gives amount back of the withdrawal with an id, once for each withdrawal.
func (l *Ledger) Refund(ctx context.Context, tenant, accountNo, key, withdrawalID string, amount int64) (Statement, error) {
	line, err := l.Find(ctx, tenant, accountNo, withdrawalID)
	if err != nil {
		return Statement{}, err
	}
	return l.refund(ctx, tenant, accountNo, key, line, amount)
}

// Comment writes a comment on the line with an id, or deletes it if the text is
// empty, and reports whether there was one before. Errors besides those of package
// sharding: ErrNoTransaction, ErrNoComment, ErrComment.
func (l *Ledger) Comment(ctx context.Context, tenant, accountNo, id, text string) (existed bool, err error) {
	line, err := l.Find(ctx, tenant, accountNo, id)
	if err != nil {
		return false, err
	}
	existed = line.Comment != ""
	if !existed && text == "" {
		return false, rejected(ErrNoComment, "transaction %.256q has none", id)
	}
	if line.Comment == text {
		return existed, nil
	}
	return existed, l.comment(ctx, tenant, accountNo, line.Sequence, text)
}

// rejected is a refusal in the form that accounts' own have.
func rejected(sentinel error, format string, args ...any) error {
	return &sharding.Error{Code: sharding.Rejected, Type: "account", Err: fmt.Errorf("%w: %s", sentinel, fmt.Sprintf(format, args...))}
}

// unavailable says that a question could not be answered.
func unavailable(err error) error {
	if corrupt, ok := errors.AsType[*journal.CorruptError](err); ok {
		return &sharding.Error{Code: sharding.Unreadable, Type: "account", Err: corrupt}
	}
	return &sharding.Error{Code: sharding.Unavailable, Type: "account", Err: err}
}
