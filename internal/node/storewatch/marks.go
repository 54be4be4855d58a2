package storewatch

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// isPermanent reports whether an error means that this process must not use the store again.
func isPermanent(err error) bool {
	return errors.Is(err, mark.ErrMoved) || errors.Is(err, mark.ErrIncomplete) || errors.Is(err, mark.ErrLoss) ||
		errors.Is(err, mark.ErrTwoPrimaries) || errors.Is(err, mark.ErrParameter) || errors.Is(err, mark.ErrEncoding) ||
		errors.Is(err, mark.ErrNewerFormat)
}

// historian is implemented by a store that can detect lost commits.
type historian interface {
	CheckHistory(ctx context.Context) error
}

// promotable is implemented by a store that can detect a failover that no node has checked.
type promotable interface {
	CheckPromotion(ctx context.Context, patience time.Duration) error
}

// checkMarks reads the marks that decide whether and how the node may start.
func (s *Store) checkMarks(ctx context.Context) error {
	err := mark.CheckUsable(ctx, s)
	s.held = errors.Is(err, mark.ErrHeld)
	if err != nil && !s.held {
		return err
	}
	if p, ok := journal.As[promotable](s.Journal); ok {
		if err := p.CheckPromotion(ctx, min(pingInterval, s.cfg.Timeout/3)); err != nil {
			return err
		}
	}
	if err := s.checkLoss(ctx); err != nil {
		return err
	}
	s.loadSalt(ctx)
	return nil
}

// loadSalt reads or creates the journal's salt, unless it is known. Run retries after a failure.
func (s *Store) loadSalt(ctx context.Context) {
	if s.Salt() != "" {
		return
	}
	salt, err := mark.Salt(ctx, s)
	if err != nil {
		s.cfg.Logger.WarnContext(ctx, "workflows and reminders get random keys until the store accepts the journal's salt", slog.String("error", err.Error()))
		return
	}
	s.salt.Store(&salt)
}

// Salt returns the journal's salt, or "" if it is not known yet.
func (s *Store) Salt() string {
	if s == nil || s.salt.Load() == nil {
		return ""
	}
	return *s.salt.Load()
}

// Held reports whether the store's work was held when it was opened.
func (s *Store) Held() bool { return s != nil && s.held }

// Resumed reports whether the hold has been removed since the store was opened.
func (s *Store) Resumed() bool { return s != nil && s.resumed.Load() }

// Unusable returns the reason why this process must not use the store again, or nil.
func (s *Store) Unusable() error {
	if err := s.Answer(); isPermanent(err) {
		return err
	}
	return nil
}

// checkLoss returns mark.ErrLoss if the store has lost commits since it was opened. It also reads the record of an
// earlier loss until an operator has acknowledged it.
func (s *Store) checkLoss(ctx context.Context) error {
	if h, ok := journal.As[historian](s.Journal); ok {
		if err := h.CheckHistory(ctx); err != nil {
			return err
		}
	}
	if known := s.loss.Load(); known != nil && !known.Open() {
		return nil
	}
	loss, err := mark.ReadLoss(ctx, s)
	if err == nil {
		s.loss.Store(&loss)
	}
	return err
}

// Loss returns the store's unacknowledged loss of commits, or the zero value.
func (s *Store) Loss() mark.Loss {
	if s == nil {
		return mark.Loss{}
	}
	return *s.loss.Load()
}
