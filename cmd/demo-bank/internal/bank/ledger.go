package bank

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// lagTimeout limits the wait for an account's sequence number, which shows how far the view lags.
const lagTimeout = 300 * time.Millisecond

// View is an eventually consistent copy of the statement lines of all accounts.
type View interface {
	// Lines returns up to limit lines that follow the sequence number after, in order. last is the sequence number
	// of the account's latest event in the view.
	Lines(ctx context.Context, account string, after uint64, limit int) (lines []Line, last uint64, err error)
	// Find returns the latest line with the given transaction ID. Its Sequence is 0 if there is none.
	Find(ctx context.Context, account, id string) (line Line, last uint64, err error)
}

// Ledger reads statements from the view and from the account histories.
type Ledger struct {
	// Client calls the accounts.
	*Client
	// Journal stores the histories.
	Journal journal.Streams
	// View is consulted before the histories. It may be nil.
	View View
}

// Page is one page of a statement.
type Page struct {
	Lines []Line
	// Sequence is the account's latest sequence number, or 0 if the account was unreachable. Seen is the latest
	// sequence number that the page reflects.
	Sequence, Seen uint64
	// Consistent reports whether the page reflects every command that was acknowledged before the request.
	Consistent bool
	// More reports whether further lines follow.
	More bool
}

// Statement returns at most limit lines of an account after a sequence number.
// With consistent, or without a view, they are read from the account's own
// history.
func (l *Ledger) Statement(ctx context.Context, tenant, accountNo string, after uint64, limit int, consistent bool) (Page, error) {
	if consistent || l.View == nil {
		return l.readHistoryPage(ctx, tenant, accountNo, after, limit)
	}
	account := EntityID(tenant, accountNo)
	lines, last, err := l.View.Lines(ctx, account, after, limit+1)
	if err != nil {
		return Page{}, fmt.Errorf("statement of %s: %w", account, err)
	}

	p := Page{Lines: lines, Seen: last}
	p.More = len(lines) > limit
	if p.More {
		p.Lines = lines[:limit]
	}

	// The page is returned even if the account is unreachable.
	ask, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	if s, err := l.Balance(ask, tenant, accountNo); err == nil {
		p.Sequence = max(s.Sequence, last)
	}
	return p, nil
}

// readHistoryPage reads a page from the account's history, which includes every acknowledged command. A comment can be
// written long after its line. To avoid reading the whole history, it takes such comments from the view, and
// then reads only the events that the view lacks.
func (l *Ledger) readHistoryPage(ctx context.Context, tenant, accountNo string, after uint64, limit int) (Page, error) {
	// The query orders this read after all earlier commands, because the owner replies only while its session is
	// valid.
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
			known, last = nil, 0 // fall back to the history
		}
	}

	index := map[uint64]int{}
	comment := func(line uint64, text string) {
		if i, ok := index[line]; ok {
			p.Lines[i].Comment = text
		}
	}
	// read applies events to the page. Once the page is full, it stops if the view has the next posting.
	read := func(after uint64) error {
		for rec, err := range l.Accounts.Type.History(ctx, l.Journal, account, after) {
			if err != nil {
				return journalError(err)
			}
			switch e := rec.Event.(type) {
			case Posted:
				p.More = p.More || len(p.Lines) == limit
				if p.More {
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
		last = 0 // the whole history has been read
		return nil
	}

	if err := read(after); err != nil {
		return Page{}, err
	}

	// If the read has stopped early, comments may be missing. The view has those up to its position, and the history
	// has the later ones.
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

// Find returns the latest line with the given transaction ID. It searches the view, and the part of the
// history that the view lacks. It returns ErrNoTransaction if there is no such line, and another error if the
// journal cannot be read.
func (l *Ledger) Find(ctx context.Context, tenant, accountNo, id string) (Line, error) {
	account := EntityID(tenant, accountNo)
	var found Line
	var last uint64
	if l.View != nil {
		var err error
		if found, last, err = l.View.Find(ctx, account, id); err != nil {
			found, last = Line{}, 0 // fall back to the history
		}
	}

	for rec, err := range l.Accounts.Type.History(ctx, l.Journal, account, last) {
		if err != nil {
			return Line{}, journalError(err)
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
		return Line{}, rejectionError(ErrNoTransaction, "the account has no transaction %.256q", id)
	}
	return found, nil
}

// Refund returns amount of a withdrawal to the account. Each withdrawal can be refunded once.
func (l *Ledger) Refund(ctx context.Context, tenant, accountNo, key, withdrawalID string, amount int64) (Statement, error) {
	line, err := l.Find(ctx, tenant, accountNo, withdrawalID)
	if err != nil {
		return Statement{}, err
	}
	return l.refund(ctx, tenant, accountNo, key, line, amount)
}

// Comment sets the comment of a transaction, or deletes it if text is empty. It reports whether a comment
// existed. It can return ErrNoTransaction, ErrNoComment, ErrComment and the errors of package sharding.
func (l *Ledger) Comment(ctx context.Context, tenant, accountNo, id, text string) (existed bool, err error) {
	line, err := l.Find(ctx, tenant, accountNo, id)
	if err != nil {
		return false, err
	}
	existed = line.Comment != ""
	if !existed && text == "" {
		return false, rejectionError(ErrNoComment, "transaction %.256q has none", id)
	}
	if line.Comment == text {
		return existed, nil
	}
	return existed, l.comment(ctx, tenant, accountNo, line.Sequence, text)
}

// rejectionError returns a rejection in the same form as one from an account.
func rejectionError(sentinel error, format string, args ...any) error {
	return &sharding.Error{Code: sharding.Rejected, Type: "account", Err: fmt.Errorf("%w: %s", sentinel, fmt.Sprintf(format, args...))}
}

// journalError converts a journal error to an error of package sharding.
func journalError(err error) error {
	if corrupt, ok := errors.AsType[*journal.CorruptError](err); ok {
		return &sharding.Error{Code: sharding.Unreadable, Type: "account", Err: corrupt}
	}
	return &sharding.Error{Code: sharding.Unavailable, Type: "account", Err: err}
}
