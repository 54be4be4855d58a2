package sharding_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb" //nolint:depguard // as users have them

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding"
)

// unread is a reply that cannot be decoded.
type unread struct{}

func (*unread) UnmarshalJSON([]byte) error { return errors.New("nobody wants it") }

func TestTellIsUnaffectedByReply(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ := sharding.NewType[struct{}]("echo")
		typ.Shards = 1
		var ran atomic.Int64
		method := sharding.Handle(typ, "run", func(*struct{}, int) (unread, error) { ran.Add(1); return unread{}, nil })
		w := ownerless(t, 2, func(c *sharding.Config) {
			c.Events.TellLost = func(err *sharding.Error) { t.Errorf("a tell that has run was lost: %v", err) }
		}, typ)
		w.Assign(placement.Key{Type: "echo"}, w.Nodes[1])
		shardtest.MustTell(within(t, time.Minute), t, method, w.Nodes[0], "e", 1)
		elapse(time.Second)
		if n := ran.Load(); n != 1 {
			t.Errorf("the entity ran %d calls, want 1", n)
		}
	})
}

// TestLostCallBufferIsNotReused: calls use the buffers of earlier ones again,
// but never of one that ended without an answer of the owner.
func TestLostCallBufferIsNotReused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ := sharding.NewType[struct{}]("echo")
		typ.Shards = 1
		echo := sharding.Handle(typ, "echo", func(_ *struct{}, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) { return q, nil })
		w := ownerless(t, 2, nil, typ)
		w.Assign(placement.Key{Type: "echo"}, w.Nodes[1])
		type packet struct{ sent, copied []byte }
		var mu sync.Mutex
		var lost []packet
		lose := false
		w.hooks.Store(&hooks{posted: func(_ *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
			mu.Lock()
			defer mu.Unlock()
			if !lose || kind != wire.RequestCall {
				return false
			}
			lost = append(lost, packet{p.Payload, bytes.Clone(p.Payload)})
			go p.Done(nil, &remote.Error{Code: remote.CodeLaneLost, Text: "lost"})
			return true
		}})
		ctx := within(t, time.Minute)
		for i := range 100 {
			mu.Lock()
			lose = i%2 == 1
			mu.Unlock()
			content := bytes.Repeat([]byte{byte(i)}, 100)
			got, err := echo.Ask(ctx, w.Nodes[0], "e", wrapperspb.Bytes(content))
			if failure, ok := errors.AsType[*sharding.Error](err); i%2 == 1 && (!ok || failure.Code != sharding.Lost) {
				t.Fatalf("call %d: got %v, want it to be lost", i, err)
			}
			if i%2 == 0 && (err != nil || !bytes.Equal(got.GetValue(), content)) {
				t.Fatalf("call %d: got %v %v, want its own content", i, got, err)
			}
		}

		for i, p := range lost {
			if !bytes.Equal(p.sent, p.copied) {
				t.Fatalf("packet %d of %d changed after it was handed to the lane", i, len(lost))
			}
		}
	})
}

// A retry that finds the buffer full is reported as Lost, because Overloaded would claim that the call has not run.
func TestRetryFindsBufferFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, put := logType()
		w := ownerless(t, 2, func(c *sharding.Config) { c.BufferCalls = 1 }, typ)
		caller, owner := w.Nodes[0], w.Nodes[1]
		w.Assign(shard0, owner)
		inFlight := make(chan remote.Post, 1)
		w.hooks.Store(&hooks{posted: func(_ *shardtest.Node, kind wire.RequestKind, p *remote.Post) bool {
			if kind == wire.RequestCall {
				inFlight <- *p
			}
			return kind == wire.RequestCall
		}})

		ctx := within(t, time.Minute)
		result := make(chan error)
		go func() {
			_, err := put.Ask(sharding.CommandID(ctx, "1"), caller, "e", note{Sender: "asker"})
			result <- err
		}()
		first := <-inFlight

		w.Expire(owner)
		synctest.Wait()
		shardtest.MustTell(ctx, t, put, caller, "e", note{Sender: "teller"})
		first.Done(nil, &remote.Error{Code: remote.CodeLaneLost, Text: "lost"})

		err := <-result
		wantCode(t, err, sharding.Lost)
		if !strings.Contains(fmt.Sprint(err), "bytes is full (an earlier attempt") {
			t.Errorf("got %v, want the causes of both attempts", err)
		}
	})
}
