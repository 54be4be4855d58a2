package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// bankStore reads the accounts of one run from the bank's store.
type bankStore struct{ url, tenant, prefix string }

func (b bankStore) read(ctx context.Context, f func(open.Store) error) error {
	store, err := open.ForReading(ctx, b.url)
	if err != nil {
		return err
	}
	defer store.Close() //nolint:errcheck // it was only read
	return f(store)
}

func (b bankStore) readHistories(ctx context.Context) (found check.Histories, err error) {
	err = b.read(ctx, func(store open.Store) (err error) {
		found, err = check.ReadHistories(ctx, filteredStore{store, b.tenant + "/" + b.prefix}, b.tenant)
		return err
	})
	return found, err
}

// explainTransfers looks up the workflows of the remittances in violations.
func (b bankStore) explainTransfers(ctx context.Context, found []check.Violation) error {
	return b.read(ctx, func(store open.Store) error { return check.ExplainMoney(ctx, store, b.tenant, found) })
}

// checkAccount returns an error unless an account can be read in the same way as after a run.
func (b bankStore) checkAccount(ctx context.Context, account string) error {
	b.prefix = account
	found, err := b.readHistories(ctx)
	if err == nil && len(found[account]) == 0 {
		return errors.New("it lacks a deposit that the bank has just acknowledged; check that it is this bank's store")
	}
	return err
}

// filteredStore lists only the streams whose IDs have a prefix, so that the accounts of earlier runs are not read.
type filteredStore struct {
	open.Store

	prefix string
}

// ListStreams implements [open.Store].
func (s filteredStore) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	page, err := s.Store.ListStreams(ctx, after, limit)
	page.Streams = slices.DeleteFunc(page.Streams, func(stream journal.Stream) bool { return !strings.HasPrefix(stream.ID, s.prefix) })
	return page, err
}
