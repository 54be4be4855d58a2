package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

var account = journal.Shard{Type: "account", Index: 17}

func stream(id string) journal.Stream { return journal.Stream{Shard: account, ID: id} }

func claim(t *testing.T, s *Store, epoch uint64) journal.Token {
	t.Helper()
	tok, err := s.Claim(t.Context(), account, 1, epoch, "node-1")
	if err != nil {
		t.Fatalf("Claim(%d): %v", epoch, err)
	}
	return tok
}

func adds(tok journal.Token, id string, expected uint64, texts ...string) journal.Append {
	a := journal.Append{Stream: stream(id), Token: tok, Expected: expected}
	for _, text := range texts {
		a.Events = append(a.Events, journal.Event{Type: "noted", Version: 1, Payload: []byte(text)})
	}
	return a
}

func one(ctx context.Context, s *Store, a journal.Append) error {
	return s.Append(ctx, []journal.Append{a})[0].Err
}

func must(t *testing.T, s *Store, a journal.Append) {
	t.Helper()
	if err := one(t.Context(), s, a); err != nil {
		t.Fatalf("append at %d: %v", a.Expected, err)
	}
}

// texts reads the stream "a".
func texts(t *testing.T, s *Store) string {
	t.Helper()
	page, err := s.Read(t.Context(), stream("a"), 0, 0)
	if err != nil {
		t.Fatalf("Read: %v", err)
	}
	var out []string
	for _, e := range page.Events {
		out = append(out, string(e.Payload))
	}
	return strings.Join(out, " ")
}

// isPut reports whether a request puts an item of the stream "a".
func isPut(in any) bool {
	put, ok := in.(*sdk.PutItemInput)
	return ok && text(put.Item[attrPK]) == streamKey(stream("a"))
}

func withEvents(in any) bool {
	put, ok := in.(*sdk.PutItemInput)
	return ok && put.Item[attrPacked] != nil
}

func TestAppendIsOnePutItem(t *testing.T) {
	for _, c := range []struct {
		name    string
		atOnce  bool
		command bool
		want    map[string]int
	}{
		{"with events", false, false, map[string]int{"GetItem": 1, "PutItem": 1}},
		{"with a command", false, true, map[string]int{"GetItem": 1, "PutItem": 1, "Query": 1}},
		{"with events, fenced at activation", true, false, map[string]int{"PutItem": 1}},
		{"with a command, fenced at activation", true, true, map[string]int{"PutItem": 1, "Query": 1}},
	} {
		f := newFake()
		s := f.open(t, func(cfg *Config) { cfg.FenceAtActivation = c.atOnce })
		tok := claim(t, s, 1)
		must(t, s, adds(tok, "a", 0, "1"))
		f.counted()
		a := adds(tok, "a", 1, "2", "3", "4")
		a.Snapshot = &journal.Snapshot{Seq: 4, Payload: []byte("four")}
		if c.command {
			a.Command = &journal.Command{ID: "c", Reply: []byte("r")}
		}
		must(t, s, a)
		if got := f.counted(); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: got requests %v, want %v", c.name, got, c.want)
		}
	}
}

func TestWithFenceAtActivationAStaleOwnerIsRefusedOnceTheStreamWasRead(t *testing.T) {
	f := newFake()
	lazy := func(c *Config) { c.FenceAtActivation = true }
	a, b := f.open(t, lazy), f.open(t, lazy)
	old := claim(t, a, 1)
	must(t, a, adds(old, "a", 0, "1"))
	cur := claim(t, b, 2)
	must(t, a, adds(old, "a", 1, "2")) // before anybody looked
	if got := texts(t, b); got != "1 2" {
		t.Errorf("the new owner reads %q, want 1 2", got)
	}

	var fenced *journal.FencedError
	if err := one(t.Context(), a, adds(old, "a", 2, "late")); !errors.As(err, &fenced) || fenced.Current != cur {
		t.Errorf("got %v, want a FencedError with %+v", err, cur)
	}
	must(t, b, adds(cur, "a", 2, "3"))
	if got := texts(t, a); got != "1 2 3" {
		t.Errorf("got %q, want 1 2 3", got)
	}
}

// TestPendingAppendIsReadOrRejected holds the old owner's put back until the
// new one has read, before and after it ran.
func TestPendingAppendIsReadOrRejected(t *testing.T) {
	for _, c := range []struct {
		name string
		ran  bool
		want string
	}{{"not run yet", false, "1"}, {"run, and its answer late", true, "1 2"}} {
		f := newFake()
		a, b := f.open(t, nil), f.open(t, nil)
		old := claim(t, a, 1)
		must(t, a, adds(old, "a", 0, "1"))
		arrived, release := make(chan struct{}), make(chan struct{})
		hold := func(_ context.Context, _ string, in any) error {
			if isPut(in) && withEvents(in) {
				close(arrived)
				<-release
			}
			return nil
		}
		if c.ran {
			f.on(nil, hold)
		} else {
			f.on(hold, nil)
		}

		done := make(chan error, 1)
		go func() { done <- one(t.Context(), a, adds(old, "a", 1, "2")) }()
		<-arrived
		f.on(nil, nil)
		cur := claim(t, b, 2)
		if got := texts(t, b); got != c.want {
			t.Errorf("%s: the new owner reads %q, want %q", c.name, got, c.want)
		}

		close(release)
		err := <-done
		var fenced *journal.FencedError
		if (c.ran && err != nil) || (!c.ran && (!errors.As(err, &fenced) || fenced.Current != cur)) {
			t.Errorf("%s: the old owner got %v", c.name, err)
		}

		must(t, b, adds(cur, "a", uint64(len(strings.Fields(c.want))), "new"))
		if got := texts(t, b); got != c.want+" new" {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want+" new")
		}
	}
}

func TestLostResponseIsRecognized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, nil)
		lostSwap := false
		f.on(nil, func(_ context.Context, op string, _ any) error {
			if op == "PutItem" && !lostSwap {
				lostSwap = true
				return &types.InternalServerError{}
			}
			return nil
		})
		row, swapped, err := s.SwapClaim(t.Context(), "bank", 0, journal.Claim{Generation: 1, Owner: "me"})
		if err != nil || !swapped || row.Owner != "me" || row.Version != 1 {
			t.Errorf("SwapClaim: got %+v %v %v, want the new row", row, swapped, err)
		}

		// Between the lost answer and the second try another has swapped twice: ours
		// may have been there.
		other := f.open(t, nil)
		again := false
		f.on(nil, func(ctx context.Context, op string, in any) error {
			put, ok := in.(*sdk.PutItemInput)
			if !ok || again || text(put.Item[attrOwner]) != "mine" {
				return nil
			}
			again = true
			if _, swapped, err := other.SwapClaim(ctx, "bank", 2, journal.Claim{Generation: 3, Owner: "other"}); err != nil || !swapped {
				t.Errorf("the other: got %v %v", swapped, err)
			}
			return &types.InternalServerError{}
		})
		if _, _, err := s.SwapClaim(t.Context(), "bank", 1, journal.Claim{Generation: 2, Owner: "mine"}); !errors.Is(err, journal.ErrUnknown) {
			t.Errorf("a swap that was swapped over: got %v, want ErrUnknown", err)
		}
	})
}

func TestErrorsReportWriteOutcome(t *testing.T) {
	api := func(code, message string) error {
		return &smithy.OperationError{ServiceID: "DynamoDB", OperationName: "PutItem", Err: &smithy.GenericAPIError{Code: code, Message: message}}
	}
	throttling := &types.ProvisionedThroughputExceededException{}
	for _, c := range []struct {
		name     string
		before   error // answers the put instead of running it
		after    error // loses its answer
		read     error // answers the read that looks for the lost put
		want     error
		tooLarge bool
		says     string
		once     bool
		written  bool
	}{
		{name: "throttled", before: throttling, want: journal.ErrUnavailable},
		{name: "throttled by the account", before: api("RequestLimitExceeded", ""), want: journal.ErrUnavailable},
		{name: "in conflict with a transaction", before: &types.TransactionConflictException{}, want: journal.ErrUnavailable},
		{name: "no connection", before: &net.OpError{Op: "dial", Err: errors.New("refused")}, want: journal.ErrUnavailable},
		{name: "no name", before: &net.DNSError{Err: "no such host"}, want: journal.ErrUnavailable},
		{name: "failed inside", before: &types.InternalServerError{}, want: journal.ErrUnknown},
		{name: "connection lost", before: &net.OpError{Op: "read", Err: errors.New("reset")}, want: journal.ErrUnknown},
		{name: "answer lost", after: &types.InternalServerError{}, written: true},
		{name: "answer lost and nothing readable", after: &types.InternalServerError{}, read: throttling, want: journal.ErrUnknown, written: true},
		{name: "no permission", before: api("AccessDeniedException", "not authorized"), want: ErrDenied, says: "dynamodb:PutItem on table journal", once: true},
		{name: "no permission for the table's key", before: api("AccessDeniedException", "KMS key access denied error"), want: ErrDenied, says: "allow kms:Decrypt", once: true},
		{name: "credentials out of date", before: api("ExpiredTokenException", ""), want: ErrDenied, once: true},
		{name: "no credentials", before: &smithy.OperationError{Err: fmt.Errorf("get identity: %w", errors.New("no role"))}, want: ErrDenied, says: "task a role"},
		{name: "no table", before: &types.ResourceNotFoundException{}, want: ErrNoTable, says: "dynamodb.CreateTable", once: true},
		{name: "item too large", before: api("ValidationException", "Item size has exceeded the maximum allowed size"), tooLarge: true, says: "split it", once: true},
		{name: "collection too large", before: &types.ItemCollectionSizeLimitExceededException{}, want: journal.ErrUnavailable, says: "10 GB", once: true},
		{name: "bad request", before: api("ValidationException", "no"), want: journal.ErrUnavailable, once: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				s := f.open(t, nil)
				tok := claim(t, s, 1)
				puts := 0
				f.on(func(_ context.Context, op string, in any) error {
					if isPut(in) {
						puts++
						return c.before
					}
					if get, ok := in.(*sdk.GetItemInput); ok && text(get.Key[attrPK]) == streamKey(stream("a")) {
						return c.read
					}
					return nil
				}, func(_ context.Context, _ string, in any) error {
					if isPut(in) {
						return c.after
					}
					return nil
				})
				begin := time.Now()
				err := one(t.Context(), s, adds(tok, "a", 0, "1"))
				took := time.Since(begin)
				var large *journal.TooLargeError
				switch {
				case c.tooLarge != errors.As(err, &large):
					t.Errorf("got %v, want a TooLargeError: %v", err, c.tooLarge)
				case c.want == nil && !c.tooLarge && err != nil, c.want != nil && !errors.Is(err, c.want):
					t.Errorf("got %v, want %v", err, c.want)
				case errors.Is(err, journal.ErrUnknown) == errors.Is(err, journal.ErrUnavailable) && err != nil && !c.tooLarge:
					t.Errorf("got %v, which is not one of ErrUnknown and ErrUnavailable", err)
				case c.says != "" && !strings.Contains(err.Error(), c.says):
					t.Errorf("got %v, want it to say %q", err, c.says)
				}

				if c.once && puts != 1 {
					t.Errorf("got %d tries, want 1", puts)
				}
				if !c.once && puts < 2 {
					t.Errorf("got %d tries, want more", puts)
				}
				if limit := 2*DefaultPatience + time.Second; took > limit {
					t.Errorf("took %v, want at most %v", took, limit)
				}

				f.on(nil, nil)
				if got := texts(t, s) == "1"; got != c.written {
					t.Errorf("written is %v, want %v", got, c.written)
				}
			})
		})
	}
}

func TestCanceledWriteHasUnknownOutcome(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	ctx, cancel := context.WithCancel(t.Context())
	f.on(nil, func(ctx context.Context, _ string, in any) error {
		if isPut(in) {
			cancel()
			return ctx.Err()
		}
		return nil
	})
	err := one(ctx, s, adds(tok, "a", 0, "1"))
	if !errors.Is(err, journal.ErrUnknown) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want ErrUnknown because of context.Canceled", err)
	}
}

func TestHangingRequestIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, nil)
		tok := claim(t, s, 1)
		hung := false
		f.on(func(ctx context.Context, _ string, in any) error {
			if isPut(in) && !hung {
				hung = true
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		}, nil)
		begin := time.Now()
		must(t, s, adds(tok, "a", 0, "1"))
		if took := time.Since(begin); took < DefaultAttemptTimeout || took > DefaultAttemptTimeout+backoffMax {
			t.Errorf("took %v, want about AttemptTimeout, %v", took, DefaultAttemptTimeout)
		}
	})
}

func TestThrottlingIsCountedAndPausesGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, nil)
		var tries []time.Time
		f.on(func(context.Context, string, any) error {
			tries = append(tries, time.Now())
			return &types.ProvisionedThroughputExceededException{}
		}, nil)
		if _, err := s.ReadClaim(t.Context(), "bank"); !errors.Is(err, journal.ErrUnavailable) || !errors.Is(err, journal.ErrSlow) {
			t.Errorf("got %v, want ErrUnavailable and ErrSlow", err)
		}
		if n := s.Throttled(); n != uint64(len(tries)) || n < 10 {
			t.Errorf("got %d throttled of %d tries in %v", n, len(tries), DefaultPatience)
		}

		var longest time.Duration
		for i := range tries[1:] {
			longest = max(longest, tries[i+1].Sub(tries[i]))
		}
		if longest > backoffMax || longest < backoffMax/8 {
			t.Errorf("the longest pause is %v, want up to %v", longest, backoffMax)
		}
	})
}

func TestRequestsInFlightAreBounded(t *testing.T) {
	f := newFake()
	const bound = 3
	s := f.open(t, func(c *Config) { c.Concurrency = bound })
	tok := claim(t, s, 1)
	var now, most atomic.Int64
	f.on(func(context.Context, string, any) error {
		n := now.Add(1)
		for m := most.Load(); n > m; m = most.Load() {
			if most.CompareAndSwap(m, n) {
				break
			}
		}
		runtime.Gosched()
		return nil
	}, func(context.Context, string, any) error {
		now.Add(-1)
		return nil
	})
	var batch []journal.Append
	for i := range 200 {
		batch = append(batch, adds(tok, fmt.Sprint("s", i), 0, "x"))
	}

	for i, r := range s.Append(t.Context(), batch) {
		if r.Err != nil {
			t.Errorf("append %d: %v", i, r.Err)
		}
	}

	if got := most.Load(); got > bound || got < 2 {
		t.Errorf("got %d requests in flight, want 2 to %d", got, bound)
	}
}

// The error for an append that does not fit into an item includes the remedy.
func TestOversizedItemIsRejected(t *testing.T) {
	s := newFake().open(t, nil)
	tok := claim(t, s, 1)
	a := adds(tok, "a", 0, "1")
	a.Snapshot = &journal.Snapshot{Seq: 1, Payload: make([]byte, maxContent)}
	var large *journal.TooLargeError
	err := one(t.Context(), s, a)
	if !errors.As(err, &large) || large.Limit != maxContent || !strings.Contains(err.Error(), "snapshot") || !strings.Contains(err.Error(), "split it or store a reference") {
		t.Errorf("got %v, want a TooLargeError that names the snapshot", err)
	}
	if got := texts(t, s); got != "" {
		t.Errorf("got %q, want nothing written", got)
	}
	a.Snapshot.Payload = a.Snapshot.Payload[:s.MaxAppend()-1]
	must(t, s, a)
}

func TestReplacedSnapshotIsRemoved(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	for n := range uint64(3) {
		a := adds(tok, "a", n, "x")
		a.Snapshot = &journal.Snapshot{Seq: n + 1, Payload: []byte("s")}
		must(t, s, a)
	}

	kept := 0
	for _, item := range f.logs[streamKey(stream("a"))] {
		if item[attrSnapshot] != nil {
			kept++
		}
	}

	if kept != 1 {
		t.Errorf("got %d snapshots in the table, want 1", kept)
	}
}

// TestForgetResumesAfterFailure loses the updates that remove contents; the
// next owner finishes.
func TestForgetResumesAfterFailure(t *testing.T) {
	f := newFake()
	a, b := f.open(t, nil), f.open(t, nil)
	tok := claim(t, a, 1)
	for n := range uint64(5) {
		x := adds(tok, "a", n, "secret")
		x.Snapshot = &journal.Snapshot{Seq: n + 1, Payload: []byte("secret")}
		must(t, a, x)
	}

	var updates atomic.Int64
	f.on(func(_ context.Context, op string, _ any) error {
		if op == "UpdateItem" {
			if updates.Add(1) > 2 {
				return &smithy.GenericAPIError{Code: "AccessDeniedException"}
			}
		}
		return nil
	}, nil)
	forget := adds(tok, "a", 5)
	forget.Forget = true
	if err := one(t.Context(), a, forget); !errors.Is(err, journal.ErrUnknown) {
		t.Errorf("got %v, want ErrUnknown", err)
	}

	f.on(nil, nil)
	cur := claim(t, b, 2)
	page, err := b.Read(t.Context(), stream("a"), 0, 0)
	if err != nil || page.Forgotten != 5 || len(page.Events) != 0 {
		t.Errorf("got %+v %v, want 5 forgotten", page, err)
	}

	for id, item := range f.logs[streamKey(stream("a"))] {
		if item[attrPacked] != nil || item[attrSnapshot] != nil {
			t.Errorf("item %s still has contents", id)
		}
	}

	must(t, b, adds(cur, "a", 5, "6"))
	if got := texts(t, b); got != "6" {
		t.Errorf("got %q, want 6", got)
	}
}

// TestReadRestartsAfterConcurrentForget lets the owner forget events and append new ones after the reader has found the
// end of the stream, but before it reads the events.
func TestReadRestartsAfterConcurrentForget(t *testing.T) {
	f := newFake()
	owner, reader := f.open(t, nil), f.open(t, nil)
	tok := claim(t, owner, 1)
	must(t, owner, adds(tok, "a", 0, "1", "2", "3"))
	var once sync.Once
	f.on(func(ctx context.Context, _ string, in any) (err error) {
		q, ok := in.(*sdk.QueryInput)
		if ok && strings.Contains(aws.ToString(q.KeyConditionExpression), ":from") {
			once.Do(func() {
				forget := adds(tok, "a", 3, "4", "5", "6", "7")
				forget.Forget = true
				err = one(ctx, owner, forget)
			})
		}
		return err
	}, nil)
	page, err := reader.Read(t.Context(), stream("a"), 0, 0)
	if err != nil || page.Forgotten != 3 || len(page.Events) != 4 || page.Events[0].Seq != 4 {
		t.Errorf("got %+v %v, want 3 forgotten and 4 to 7", page, err)
	}
}

// TestTailContinuesWhereAnotherStopped stops followers at random places, with an
// index that is late, and lets others go on.
func TestTailContinuesWhereAnotherStopped(t *testing.T) {
	f := newFake()
	f.lag = true
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	const events = 60
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := range uint64(events) {
			if err := one(t.Context(), s, adds(tok, "a", n, "x")); err != nil {
				t.Error(err)
			}
		}
	})
	f.on(func(_ context.Context, op string, in any) error {
		up, ok := in.(*sdk.UpdateItemInput)
		if ok && strings.HasSuffix(aws.ToString(up.UpdateExpression), "o") && rand.IntN(10) == 0 {
			return &smithy.GenericAPIError{Code: "AccessDeniedException"}
		}
		return nil
	}, nil)
	for range 3 {
		s := f.open(t, nil)
		wg.Go(func() {
			slice := journal.SliceOf("account", "a")
			var seen []uint64
			for next := journal.Offset(""); len(seen) < events; {
				page, err := s.Tail(t.Context(), slice, next, 7)
				if errors.Is(err, ErrDenied) {
					continue
				}
				if err != nil {
					t.Error(err)
					return
				}
				for _, e := range page.Events {
					seen = append(seen, e.Seq)
				}
				next = page.Next
			}

			if !slices.IsSorted(seen) || len(slices.Compact(seen)) != events {
				t.Errorf("got events %v, want 1 to %d", seen, events)
			}
		})
	}
	wg.Wait()
}

// TestOrderingContinuesUnderAnotherKey: one may hold 10 GB. Each store finds the end of an
// order that it has not seen.
func TestOrderingContinuesUnderAnotherKey(t *testing.T) {
	f := newFake()
	slice := journal.SliceOf("account", "a")
	writer := f.open(t, nil)
	tok := claim(t, writer, 1)
	next := journal.Offset("")
	const events = 50
	for n := range uint64(events) {
		must(t, writer, adds(tok, "a", n, "x"))
		page, err := f.open(t, nil).Tail(t.Context(), slice, next, 0)
		if err != nil || len(page.Events) != 1 || page.Events[0].Seq != n+1 {
			t.Fatalf("got %+v %v, want event %d", page, err, n+1)
		}
		next = page.Next
	}

	for part := range uint64((events + 2) / 3) {
		if got := len(f.logs[orderKey(slice, part)]); got != min(3, events-3*int(part)) {
			t.Errorf("part %d has %d pieces, want 3", part, got)
		}
	}

	s := f.open(t, nil)
	seen := 0
	for next = ""; ; {
		page, err := s.Tail(t.Context(), slice, next, 7)
		if err != nil {
			t.Fatal(err)
		}
		seen += len(page.Events)
		if !page.More {
			break
		}
		next = page.Next
	}

	if seen != events {
		t.Errorf("got %d events from the start, want %d", seen, events)
	}
}

func TestNoTailIsReported(t *testing.T) {
	f := newFake()
	s := f.open(t, func(c *Config) { c.NoTail = true })
	must(t, s, adds(claim(t, s, 1), "a", 0, "1"))
	if len(f.pendingIndex(sliceName(stream("a").Slice()))) != 0 {
		t.Error("an event is in the index of pending items")
	}
	var invalid *journal.InvalidError
	if _, err := s.Tail(t.Context(), journal.SliceOf("account", "a"), "", 0); !errors.As(err, &invalid) {
		t.Errorf("got %v, want an InvalidError", err)
	}
}

func TestKeysAreApart(t *testing.T) {
	keys := map[string]bool{}
	for _, st := range []journal.Stream{
		{Shard: journal.Shard{Type: "a"}, ID: "b/c"},
		{Shard: journal.Shard{Type: "a/b"}, ID: "c"},
		{Shard: journal.Shard{Type: "a%2Fb"}, ID: "c"},
		{Shard: journal.Shard{Type: "%fence"}, ID: "a/0"},
		{Shard: journal.Shard{Type: "%order"}, ID: "a/0"},
		{Shard: journal.Shard{Type: "%view"}, ID: "a/0"},
	} {
		keys[streamKey(st)] = true
		if id, err := streamID(streamKey(st), st.Type); err != nil || id != st.ID {
			t.Errorf("got id %q %v, want %q", id, err, st.ID)
		}
	}

	keys[fenceKey(journal.Shard{Type: "a"})] = true
	keys[orderKey(journal.Slice{Type: "a"}, 0)], keys[orderKey(journal.Slice{Type: "a"}, 1)] = true, true
	keys[claimKey("a")] = true
	keys[ViewKey("a", "0")], keys[ViewKey("a/0", "")] = true, true
	if len(keys) != 12 {
		t.Errorf("got %d keys, want 12: %v", len(keys), keys)
	}
}

func TestArbiterWhileAllRequestSlotsAreBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFake().open(t, func(c *Config) { c.Concurrency = 1 })
		s.slots <- struct{}{}
		for _, want := range []bool{true, false} { // a failed swap also reads the row
			if _, swapped, err := s.SwapClaim(t.Context(), "bank", 0, journal.Claim{Generation: 1}); err != nil || swapped != want {
				t.Errorf("SwapClaim: got %v, %v, want %v", swapped, err, want)
			}
		}
		if _, err := s.ReadClaim(t.Context(), "bank"); err != nil {
			t.Errorf("ReadClaim: %v", err)
		}
	})
}

// Load trusts the cached last item only if the stream still ends there.
func TestLoadAfterWriteOfOtherNode(t *testing.T) {
	f := newFake()
	s, other := f.open(t, nil), f.open(t, nil)
	tok := claim(t, s, 1)
	must(t, s, adds(tok, "a", 0, "secret"))
	f.on(func(_ context.Context, op string, _ any) error {
		if op == "UpdateItem" { // the forgotten event stays in its item
			return &smithy.GenericAPIError{Code: "AccessDeniedException", Fault: smithy.FaultClient}
		}
		return nil
	}, nil)
	forget := adds(tok, "a", 1, "new")
	forget.Forget = true
	if err := one(t.Context(), other, forget); !errors.Is(err, journal.ErrUnknown) {
		t.Fatalf("got %v, want ErrUnknown", err)
	}

	f.on(nil, nil)
	if head, err := s.Load(t.Context(), stream("a")); err != nil || head.Page.Forgotten != 1 || len(head.Page.Events) != 1 {
		t.Errorf("got %+v (%v), want only the new event", head.Page, err)
	}
}
