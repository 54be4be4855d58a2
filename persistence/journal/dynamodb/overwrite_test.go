package dynamodb

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// overwrites returns a replacement for the events of the stream "a".
func overwrites(tok journal.Token, expected uint64, text string) journal.Append {
	a := adds(tok, "a", expected, text)
	a.Forget = expected > 0
	return a
}

func mustOverwrite(t *testing.T, s *Store, a journal.Append, want uint64) {
	t.Helper()
	if seq, err := s.Overwrite(t.Context(), a); seq != want || err != nil {
		t.Fatalf("Overwrite: got event %d (%v), want %d", seq, err, want)
	}
}

func isOverwrite(in any) bool {
	update, ok := in.(*sdk.UpdateItemInput)
	return ok && update.ExpressionAttributeValues[":p"] != nil
}

func TestOverwriteReusesItem(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	for _, text := range []string{"1", "2", "3"} {
		mustOverwrite(t, s, overwrites(tok, min(1, uint64(text[0]-'1')), text), 1)
		if got := texts(t, s); got != text {
			t.Fatalf("got %q, want %q", got, text)
		}
	}

	next := f.open(t, nil)
	tok = claim(t, next, 2)
	for i, text := range []string{"4", "5", "6"} {
		texts(t, next)
		mustOverwrite(t, next, overwrites(tok, min(2, uint64(i)+1), text), 2)
	}
	if got, items := texts(t, s), len(f.logs[streamKey(stream("a"))]); got != "6" || items != 3 {
		t.Errorf("got %q in %d items, want 6 in one item per owner and a claim", got, items)
	}
	if _, err := next.Overwrite(t.Context(), overwrites(tok, 1, "stale")); !is[*journal.ConflictError](err) {
		t.Errorf("at an earlier event: got %v, want a ConflictError", err)
	}
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// The overwrite has passed the check of the fence when the new owner reads the stream.
func TestOverwriteInFlightIsFenced(t *testing.T) {
	f := newFake()
	old, next := f.open(t, nil), f.open(t, nil)
	tok := claim(t, old, 1)
	mustOverwrite(t, old, overwrites(tok, 0, "1"), 1)
	f.on(func(ctx context.Context, _ string, in any) error {
		if !isOverwrite(in) {
			return nil
		}
		if _, err := next.Claim(ctx, account, 1, 2, "node-2"); err != nil {
			return err
		}
		_, err := next.Read(ctx, stream("a"), 0, 0)
		return err
	}, nil)
	if _, err := old.Overwrite(t.Context(), overwrites(tok, 1, "late")); !is[*journal.FencedError](err) || texts(t, next) != "1" {
		t.Errorf("got %v and %q, want a FencedError and no change", err, texts(t, next))
	}
}

func TestOverwriteAfterClaimIsFenced(t *testing.T) {
	f := newFake()
	old := f.open(t, func(c *Config) { c.FenceAtActivation = true })
	tok := claim(t, old, 1)
	mustOverwrite(t, old, overwrites(tok, 0, "1"), 1)
	claim(t, f.open(t, nil), 2)
	if _, err := old.Overwrite(t.Context(), overwrites(tok, 1, "late")); !is[*journal.FencedError](err) {
		t.Errorf("got %v, want a FencedError", err)
	}
}

// The response is lost, and the first attempt arrives again after a later overwrite.
func TestOverwriteWithLostResponse(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	mustOverwrite(t, s, overwrites(tok, 0, "1"), 1)
	var first atomic.Value
	f.on(nil, func(_ context.Context, _ string, in any) error {
		if isOverwrite(in) && first.CompareAndSwap(nil, in) {
			return &types.InternalServerError{Message: aws.String("run")}
		}
		return nil
	})
	mustOverwrite(t, s, overwrites(tok, 1, "2"), 1)
	mustOverwrite(t, s, overwrites(tok, 1, "3"), 1)
	if _, err := f.run("UpdateItem", first.Load()); err == nil || texts(t, s) != "3" {
		t.Errorf("got %v and %q, want a failed condition and 3", err, texts(t, s))
	}
}
