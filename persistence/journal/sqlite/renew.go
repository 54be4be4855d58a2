package sqlite

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// RenewCommand implements journal.Renewer.
func (s *Store) RenewCommand(ctx context.Context, st journal.Stream, id string) error {
	if err := st.Check(); err != nil {
		return err
	}
	w := &renewWork{stream: st, id: id, now: time.Now()}
	if err := s.writer.submit(ctx, w, 1, 0); err != nil {
		return err
	}
	return w.err
}

// renewWork moves a command record to the end of its table, because records are pruned in that order.
type renewWork struct {
	stream journal.Stream
	id     string
	now    time.Time
	err    error
}

func (w *renewWork) apply(ctx context.Context, t *txn) error {
	const renew = "UPDATE command SET ord = (SELECT max(ord) + 1 FROM command), ts = ? WHERE type=? AND pid=? AND id=?"
	renewed, err := rowsAffected(t.s.conn.ExecContext(ctx, renew, w.now.UnixNano(), w.stream.Type, w.stream.ID, w.id))
	t.dirty = t.dirty || renewed > 0
	return err
}

func (w *renewWork) fail(err error) { w.err = withoutStream(err) }
