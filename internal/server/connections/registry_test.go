package connections

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// process simulates the resources of a process whose connections each use size bytes and one descriptor.
type process struct {
	*Registry

	ownBytes, size, live int64
	collections          uint64
	conns                []*Conn
}

func newProcess(memoryLimit, ownBytes, size int64, fileLimit int) *process {
	p := &process{Registry: New(Config{Spread: time.Second, Batch: time.Second, Grace: time.Second, Max: 100_000}), ownBytes: ownBytes, size: size, live: ownBytes}
	p.memory = memory{
		limit:   func() int64 { return memoryLimit },
		live:    func() (int64, uint64) { return p.live, p.collections },
		collect: func() { p.live, p.collections = p.ownBytes+int64(p.Len())*p.size, p.collections+1 },
	}
	p.files.measure = func() (int, int) { return 20 + p.Len() + int(p.unread.Load()), fileLimit }
	return p
}

// fill adds connections until one is rejected.
func (p *process) fill() Reason {
	for {
		c, err := p.Add(Request{Reserve: MessageReserve})
		if full, ok := errors.AsType[*FullError](err); ok {
			return full.Reason
		}
		p.conns = append(p.conns, c)
	}
}

func TestCapacity(t *testing.T) {
	const mib = 1 << 20
	for _, tt := range []struct {
		name             string
		limit, own, size int64
		files            int
		want             Reason
		atLeast, atMost  int
	}{
		{"no limits", 0, 0, 20 << 10, 0, Count, 100_000, 100_000},
		{"memory", 200 * mib, 20 * mib, 20 << 10, 65_535, Memory, 5100, 5120},
		{"connections below the estimate", 200 * mib, 20 * mib, 4 << 10, 65_535, Memory, 10_200, 10_240},
		{"own data at 80%", 200 * mib, 160 * mib, 20 << 10, 65_535, Memory, 630, 640},
		{"own data above the limit", 200 * mib, 250 * mib, 20 << 10, 65_535, Memory, 50, 60},
		{"descriptors", 0, 0, 20 << 10, 65_535, Descriptors, 63_400, 63_500},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newProcess(tt.limit, tt.own, tt.size, tt.files)
				if got := p.fill(); got != tt.want || p.Len() < tt.atLeast || p.Len() > tt.atMost {
					t.Fatalf("got %s at %d connections, want %s at %d to %d", got, p.Len(), tt.want, tt.atLeast, tt.atMost)
				}
				full, collections := p.Len(), p.collections
				for range 100 {
					p.fill()
				}
				if open, capacity := p.Load(); p.collections > collections+1 || open != full || capacity != full {
					t.Errorf("a full node: got %d collections and the load %d of %d, want at most one and %d", p.collections-collections, open, capacity, full)
				}

				for _, c := range p.conns {
					c.Done()
				}
				p.fill()
				if p.Len() < tt.atLeast {
					t.Errorf("got %d connections after all had closed, want at least %d", p.Len(), tt.atLeast)
				}
			})
		})
	}
}

func TestHandshakesUseMemory(t *testing.T) {
	p := newProcess(100<<20, 80<<20, 0, 0)
	n := 0
	for ; p.BeginHandshake("/a") == nil; n++ {
		if n > 1000 {
			t.Fatal("got more than 1,000 handshakes in 10 MiB")
		}
	}
	p.EndHandshake()
	if err := p.BeginHandshake("/a"); err != nil || n < 500 {
		t.Errorf("got %v after one of %d handshakes had finished, want room for one of at least 500", err, n)
	}
}

// A burst of unread connections pauses the server before the last reserve, but does not cause rejections.
func TestBurstWaitsForDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(0, 0, 0, 1024)
		l := p.Listen(t.Context(), nil, false, func() {})
		time.AfterFunc(time.Minute, l.stopAccepting)
		for l.awaitDescriptor(); l.open.Err() == nil; l.awaitDescriptor() {
			p.AddUnread(1)
		}
		if _, err := p.Add(Request{}); err != nil || p.unread.Load() != 1024-64-20 {
			t.Errorf("got %v with %d unread connections, want no error with 940", err, p.unread.Load())
		}
	})
}

func TestShedThenDrainAsksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, asked, cut := newProcess(0, 0, 0, 0), 0, 0
		for range 10 {
			if _, err := p.Add(Request{Leave: func() { asked++ }, Cut: func() { cut++ }}); err != nil {
				t.Fatal(err)
			}
		}
		p.Shed(3)
		p.Shed(3)
		if asked != 6 || cut != 0 {
			t.Errorf("got %d requests to leave and %d cuts, want 6 and 0", asked, cut)
		}
		if err := p.Drain(t.Context()); err != nil || asked != 10 || cut != 10 {
			t.Errorf("got %v, %d requests to leave and %d cuts, want 10 of each", err, asked, cut)
		}
	})
}

// Work is delayed only while memory is short, and then continues in order of arrival.
func TestWorkWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, running := newProcess(200<<20, 20<<20, 0, 0), 0
		for ; running < 10_000; running++ {
			if !p.TryBeginWork() {
				t.Fatalf("got a delay at %d messages with enough memory", running)
			}
		}

		p.live = 170 << 20
		canceled, cancel := context.WithCancel(t.Context())
		started := make(chan int, 3)
		for i, ctx := range []context.Context{t.Context(), canceled, t.Context()} {
			go func() {
				if p.BeginWork(ctx) {
					started <- i
				}
			}()
			synctest.Wait()
		}

		cancel()
		for synctest.Wait(); len(started) == 0; synctest.Wait() {
			p.EndWork()
			running--
		}

		p.EndWork()
		if first, second := <-started, <-started; first != 0 || second != 2 || running != 255 {
			t.Errorf("got the waiters %d and %d with %d others running, want 0 and 2 with 255", first, second, running)
		}
	})
}

// Handshakes wait for a forced collection, so a starved process must not run one after another.
func TestSlowCollectionsAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(200<<20, 250<<20, 0, 0)
		p.memory.collect = func() { p.collections++; time.Sleep(10 * time.Second) }
		for began := time.Now(); time.Since(began) < 190*time.Second; time.Sleep(time.Second) {
			p.fill()
		}
		if p.collections != 2 {
			t.Errorf("got %d collections of 10 s in 190 s, want 2", p.collections)
		}
	})
}
