package turns

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Payload of the events of Streams, in bytes.
const Payload = 200

// Streams are appended to by a store or by something that stands for it. Each
// caller keeps to its own part of them.
type Streams struct {
	store  journal.Streams
	typ    string
	tokens []journal.Token
	lasts  []uint64
	body   []byte
}

// Claim claims shards of an entity type for appends to count streams, which
// have events up to last.
func Claim(tb testing.TB, store journal.Streams, typ string, shards, count int, last uint64) *Streams {
	tb.Helper()
	s := &Streams{store: store, typ: typ, lasts: make([]uint64, count), body: make([]byte, Payload)}
	for n := range shards {
		tok, err := store.Claim(context.Background(), journal.Shard{Type: typ, Index: n}, 1, 1, "bench")
		if err != nil {
			tb.Fatal(err)
		}
		s.tokens = append(s.tokens, tok)
	}
	for n := range s.lasts {
		s.lasts[n] = last
	}
	return s
}

// ID of a stream.
func ID(n int) string { return fmt.Sprintf("tenant-a/%08d", n) }

// Run has callers append to streams chosen at random, with a command id or
// without.
func (s *Streams) Run(tb testing.TB, callers int, command bool) func(d time.Duration) float64 {
	tb.Helper()
	return func(d time.Duration) float64 {
		return Callers(tb, callers, d, func(caller, _ int) error { return s.append(Pick(len(s.lasts), callers, caller), command) })
	}
}

// Pick draws a stream of the caller's part.
func Pick(streams, callers, caller int) int { return rand.IntN(streams/callers)*callers + caller }

func (s *Streams) append(n int, command bool) error {
	a := s.next(n)
	if command {
		a.Command = &journal.Command{ID: fmt.Sprint(n, "/", a.Expected), Reply: []byte("ok")}
	}
	r := s.store.Append(context.Background(), []journal.Append{a})
	s.lasts[n]++
	return r[0].Err
}

func (s *Streams) next(n int) journal.Append {
	return journal.Append{
		Stream: journal.Stream{Shard: journal.Shard{Type: s.typ, Index: n % len(s.tokens)}, ID: ID(n)},
		Token:  s.tokens[n%len(s.tokens)], Expected: s.lasts[n],
		Events: []journal.Event{{Type: "deposited", Version: 1, Payload: s.body}},
	}
}

// Fill appends events to each stream, many in a batch.
func (s *Streams) Fill(tb testing.TB, events int) {
	tb.Helper()
	const part = 500
	for n := 0; n < len(s.lasts); n += part {
		var batch []journal.Append
		for k := n; k < min(n+part, len(s.lasts)); k++ {
			a := s.next(k)
			for len(a.Events) < events {
				a.Events = append(a.Events, a.Events[0])
			}
			s.lasts[k] += uint64(events)
			batch = append(batch, a)
		}
		for _, r := range s.store.Append(context.Background(), batch) {
			if r.Err != nil {
				tb.Fatal(r.Err)
			}
		}
	}
}

// Direct is an engine driven directly: a queue, one committer that groups as
// the stores do, one statement or transaction for each group.
type Direct struct {
	lasts        []uint64
	queue        chan directRow
	rows, groups atomic.Int64
}

// Row is an event to insert.
type Row struct {
	Stream int
	Seq    uint64
}

type directRow struct {
	Row

	done chan error
}

// Drive starts a committer for the life of tb. Streams begin after last.
func Drive(tb testing.TB, streams int, last uint64, commit func(rows []Row) error) *Direct {
	tb.Helper()
	d := &Direct{lasts: make([]uint64, streams), queue: make(chan directRow, 1024)}
	for n := range d.lasts {
		d.lasts[n] = last
	}
	ended := make(chan struct{})
	tb.Cleanup(func() { close(d.queue); <-ended })
	go func() {
		defer close(ended)
		for first := range d.queue {
			d.group(first, commit)
		}
	}()
	return d
}

// group is how the stores group: what waits after the processor was given away
// once, at most 1024.
func (d *Direct) group(first directRow, commit func(rows []Row) error) {
	runtime.Gosched()
	group := []directRow{first}
	for more := true; more && len(group) < 1024; {
		select {
		case row, ok := <-d.queue:
			more = ok
			if ok {
				group = append(group, row)
			}
		default:
			more = false
		}
	}

	rows := make([]Row, len(group))
	for n, r := range group {
		rows[n] = r.Row
	}
	d.rows.Add(int64(len(group)))
	d.groups.Add(1)
	err := commit(rows)
	for _, r := range group {
		r.done <- err
	}
}

// Run has callers insert into streams chosen at random.
func (d *Direct) Run(tb testing.TB, callers int) func(time.Duration) float64 {
	tb.Helper()
	return func(turn time.Duration) float64 {
		return Callers(tb, callers, turn, func(caller, _ int) error {
			n := Pick(len(d.lasts), callers, caller)
			d.lasts[n]++
			r := directRow{Row{n, d.lasts[n]}, make(chan error, 1)}
			d.queue <- r
			return <-r.done
		})
	}
}

// Grouped is the mean of the rows in a commit.
func (d *Direct) Grouped() float64 { return float64(d.rows.Load()) / float64(d.groups.Load()) }
