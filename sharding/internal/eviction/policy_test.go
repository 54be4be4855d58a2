package eviction_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding/internal/eviction"
	"github.com/holdfast-go/holdfast/sharding/passivation"
)

// item counts how often it is looked at.
type item struct {
	links eviction.Links[*item]
	id    uint64
	used  eviction.Tick
	size  uint32
	in    bool
	looks *int
}

func (x *item) Links() *eviction.Links[*item] { return &x.links }

func (x *item) LastUsed() eviction.Tick {
	if x.looks != nil {
		*x.looks++
	}
	return x.used
}

func (x *item) Hash() uint64 {
	h := x.id * 0xbf58476d1ce4e5b9
	h ^= h >> 29
	return h * 0x94d049bb133111eb
}

var orders = []passivation.Order{passivation.LRU, passivation.SegmentedLRU, passivation.WTinyLFU}

func TestRulesReportEveryProblemAtOnce(t *testing.T) {
	err := eviction.Rules{Idle: 201, MaxItems: -1, MaxBytes: -2, Order: 9}.Validate()
	for _, want := range []string{"Idle is 201", "MaxItems is -1", "MaxBytes is -2", "Order is 9"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to say %q", err, want)
		}
	}
	if err := (eviction.Rules{Order: passivation.SegmentedLRU}).Validate(); err == nil || !strings.Contains(err.Error(), "without a bound") {
		t.Errorf("got %v, want an order without a bound refused", err)
	}
	for _, r := range []eviction.Rules{{}, {Idle: 8}, {MaxItems: 1, Order: passivation.WTinyLFU}, {Idle: 200, MaxBytes: 1}} {
		if err := r.Validate(); err != nil {
			t.Errorf("%+v: got %v, want nil", r, err)
		}
	}
}

func TestWithoutRulesNothingLeaves(t *testing.T) {
	p := eviction.New[*item](eviction.Rules{})
	x := &item{}
	p.Add(x, 5, 0)
	p.Used(x)
	p.Keep(x, 1)
	if got, why := p.Next(1 << 20); got != nil || why != eviction.Rest {
		t.Errorf("got %v, %v, want nothing", got, why)
	}
	p.Remove(x)
}

// next asks until there is an item or a rest.
func next(p *eviction.Policy[*item], now eviction.Tick) (*item, eviction.Verdict) {
	for {
		if x, why := p.Next(now); why != eviction.Again {
			return x, why
		}
	}
}

func TestNoEvictionBeforeIdleTime(t *testing.T) {
	for start := range []eviction.Tick{0, 1<<32 - 20} { // ticks wrap around
		rng := rand.New(rand.NewPCG(1, 2))
		p := eviction.New[*item](eviction.Rules{Idle: 8})
		now := eviction.Tick(start)
		var items []*item
		for range 20_000 {
			switch rng.IntN(6) {
			case 0:
				now += eviction.Tick(rng.IntN(3))
			case 1:
				x := &item{used: now}
				items = append(items, x)
				p.Add(x, 1, now)
			case 2, 3:
				if len(items) > 0 {
					items[rng.IntN(len(items))].used = now
				}
			default:
				x, why := next(p, now)
				if x == nil {
					continue
				}
				if why != eviction.Idle || now-x.used <= 8 {
					t.Fatalf("got an item %d ticks after its last use (%v), want more than 8", now-x.used, why)
				}
				if rng.IntN(4) == 0 { // busy
					p.Keep(x, now)
				}
			}
		}
	}
}

func TestIdleItemsAreFoundAtTheirTime(t *testing.T) {
	p := eviction.New[*item](eviction.Rules{Idle: 8})
	rng := rand.New(rand.NewPCG(3, 4))
	left := map[*item]bool{}
	for range 1000 {
		x := &item{}
		left[x] = true
		p.Add(x, 1, 0)
		x.used = eviction.Tick(rng.IntN(40)) // used again later
	}

	for now := range eviction.Tick(60) {
		for x, why := next(p, now); why == eviction.Idle; x, why = next(p, now) {
			delete(left, x)
		}
		for x := range left {
			if x.used+8 < now {
				t.Fatalf("at %d: got an item used at %d still there, want it gone", now, x.used)
			}
		}
	}

	if len(left) != 0 || p.Len() != 0 {
		t.Errorf("got %d items left and %d counted, want none", len(left), p.Len())
	}
	// A caller that comes late finds them all.
	for range 100 {
		p.Add(&item{used: 60}, 1, 60)
	}

	n := 0
	for _, why := next(p, 1000); why == eviction.Idle; _, why = next(p, 1000) {
		n++
	}
	if n != 100 {
		t.Errorf("got %d items after a long time, want 100", n)
	}
}

func TestIdleEvictionWithLimit(t *testing.T) {
	for _, order := range orders {
		t.Run(order.String(), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(5, 6))
			p := eviction.New[*item](eviction.Rules{Idle: 8, MaxItems: 500, Order: order})
			left := map[*item]bool{}
			var all []*item
			for now := range eviction.Tick(300) {
				for range 5 {
					x := &item{id: rng.Uint64(), used: now}
					all = append(all, x)
					left[x] = true
					p.Add(x, 1, now)
				}

				for range 50 { // most uses are of late ones
					x := all[max(0, len(all)-1-int(rng.ExpFloat64()*30))]
					if !left[x] {
						continue
					}
					x.used = now
					p.Used(x)
				}

				for x, why := next(p, now); why != eviction.Rest; x, why = next(p, now) {
					if why == eviction.Idle && now-x.used <= 8 {
						t.Fatalf("got an item idle for %d ticks, want more than 8", now-x.used)
					}
					delete(left, x)
				}

				for x := range left {
					if now-x.used > 2*8+2 {
						t.Fatalf("at %d: got an item used at %d still there, want it gone", now, x.used)
					}
				}
			}
		})
	}
}

// TestLimitsUnderRandomOperations compares a policy with a
// plain account of what is in it.
func TestLimitsUnderRandomOperations(t *testing.T) {
	for _, order := range orders {
		for _, r := range []eviction.Rules{
			{MaxItems: 40, Order: order},
			{MaxBytes: 4000, Order: order},
			{MaxItems: 60, MaxBytes: 3000, Idle: 5, Order: order},
			{MaxItems: 1, Order: order},
		} {
			t.Run(fmt.Sprintf("%v-%d-%d-%d", order, r.MaxItems, r.MaxBytes, r.Idle), func(t *testing.T) {
				books(t, r)
			})
		}
	}
}

func books(t *testing.T, r eviction.Rules) {
	t.Helper()
	rng := rand.New(rand.NewPCG(7, uint64(r.Order)))
	p := eviction.New[*item](r)
	pool := make([]*item, 200)
	for i := range pool {
		pool[i] = &item{id: uint64(i)}
	}

	n, bytes := 0, int64(0)
	out := func(x *item) {
		if !x.in {
			t.Fatalf("got item %d out of the policy, which was not in it", x.id)
		}
		x.in = false
		n--
		bytes -= int64(x.size)
	}
	for now := range eviction.Tick(3000) {
		for range 1 + rng.IntN(8) {
			x := pool[min(len(pool)-1, int(rng.ExpFloat64()*30))]
			switch rng.IntN(8) {
			case 0:
				p.Remove(x)
				if x.in {
					out(x)
				}
			case 1:
				size := uint32(rng.IntN(200))
				p.Resize(x, size)
				if x.in {
					bytes += int64(size) - int64(x.size)
				}
				x.size = size
			default:
				x.used = now
				if x.in {
					p.Used(x)
					break
				}
				x.size = uint32(rng.IntN(200))
				p.Add(x, x.size, now)
				x.in = true
				n++
				bytes += int64(x.size)
			}
		}

		kept := 0
		for {
			over := p.Over()
			x, why := next(p, now)
			if why == eviction.Rest {
				break
			}
			if (over != eviction.Rest && why != over) || (over == eviction.Rest && why != eviction.Idle) {
				t.Fatalf("got %v while %v, want the bound's verdict, or idleness when none is exceeded", why, over)
			}

			out(x)
			if kept < 3 && rng.IntN(8) == 0 {
				kept++
				p.Keep(x, now)
				x.in = true
				n++
				bytes += int64(x.size)
			}
		}

		if p.Len() != n || p.Bytes() != bytes {
			t.Fatalf("got %d items of %d bytes, want %d of %d", p.Len(), p.Bytes(), n, bytes)
		}
		if (r.MaxItems > 0 && n > r.MaxItems) || (r.MaxBytes > 0 && bytes > r.MaxBytes) {
			t.Fatalf("got %d items of %d bytes at rest, want %+v to hold", n, bytes, r)
		}
	}
}

func TestWorkPerCallIsLimited(t *testing.T) {
	const many = 50_000
	for _, r := range []eviction.Rules{
		{Idle: 8},
		{Idle: 8, MaxItems: many, Order: passivation.WTinyLFU},
		{Idle: 8, MaxBytes: many, Order: passivation.SegmentedLRU},
	} {
		t.Run(r.Order.String(), func(t *testing.T) {
			p := eviction.New[*item](r)
			looked, most := 0, 0
			measure := func(f func()) {
				looked = 0
				f()
				most = max(most, looked)
			}
			items := make([]*item, many)
			for i := range items {
				items[i] = &item{id: uint64(i), looks: &looked}
				measure(func() { p.Add(items[i], 1, 0) })
			}

			for _, x := range items {
				x.used = 5 // all of them, so that each is in the wrong list of the wheel
				measure(func() { p.Used(x) })
			}
			for _, x := range items[:many/2] {
				measure(func() { p.Remove(x) })
			}

			for why := eviction.Again; why != eviction.Rest; {
				measure(func() { _, why = p.Next(9) })
			}
			for why := eviction.Again; why != eviction.Rest; {
				measure(func() { _, why = p.Next(100) })
			}
			if most > 3*64 {
				t.Errorf("got a call that looked %d times at items, want at most three times 64", most)
			}
			if p.Len() != 0 {
				t.Errorf("got %d items left, want none", p.Len())
			}
		})
	}
}

func TestUsedItemsSurviveScan(t *testing.T) {
	for _, order := range []passivation.Order{passivation.SegmentedLRU, passivation.WTinyLFU} {
		p := eviction.New[*item](eviction.Rules{MaxItems: 100, Order: order})
		var often []*item
		for i := range uint64(50) {
			x := &item{id: i}
			often = append(often, x)
			p.Add(x, 1, 0)
		}

		for i := range uint64(10_000) {
			p.Add(&item{id: 1000 + i}, 1, 0)
			p.Used(often[i%50])
			for x, why := next(p, 0); why != eviction.Rest; x, why = next(p, 0) {
				if x.id < 50 {
					t.Fatalf("%v: got item %d, used again and again, out for one of a scan", order, x.id)
				}
			}
		}
	}
}

// hits replays a trace of ids against a policy with room for n of them, and
// counts the hits of its second half: the first is for the window to climb.
func hits(order passivation.Order, trace []uint64) int {
	const n = 1000
	p := eviction.New[*item](eviction.Rules{MaxItems: n, Order: order})
	in := map[uint64]*item{}
	hit := 0
	for i, id := range trace {
		if x := in[id]; x != nil {
			if i >= len(trace)/2 {
				hit++
			}
			p.Used(x)
			continue
		}
		x := &item{id: id}
		in[id] = x
		p.Add(x, 1, 0)
		for x, why := next(p, 0); why != eviction.Rest; x, why = next(p, 0) {
			delete(in, x.id)
		}
	}
	return hit
}

func TestCompositeOrderBeatsLRUUnderScans(t *testing.T) {
	slowtest.Skip(t)
	rng := rand.New(rand.NewPCG(8, 9))
	zipf := rand.NewZipf(rng, 1.05, 1, 50_000)
	var skewed, recent []uint64
	scan := uint64(1 << 32)
	for range 300_000 {
		skewed = append(skewed, zipf.Uint64())
		if rng.IntN(3000) == 0 { // a report goes through a thousand entities
			for range 1000 {
				scan++
				skewed = append(skewed, scan)
			}
		}
	}

	for i := range 300_000 { // ids come up, are used for a while and never again
		recent = append(recent, uint64(i/10)+uint64(rng.ExpFloat64()*200))
	}
	lru, segmented, composite := hits(passivation.LRU, skewed), hits(passivation.SegmentedLRU, skewed), hits(passivation.WTinyLFU, skewed)
	t.Logf("of %d uses, skewed with scans: lru %d, segmented %d, composite %d", len(skewed)/2, lru, segmented, composite)
	if float64(composite) < 1.1*float64(lru) || segmented <= lru {
		t.Errorf("got %d hits, segmented %d, lru %d, want the composite at least 1.1 times lru, and segmented more than it", composite, segmented, lru)
	}

	lru, composite = hits(passivation.LRU, recent), hits(passivation.WTinyLFU, recent)
	t.Logf("of %d uses, by recency alone: lru %d, composite %d", len(recent)/2, lru, composite)
	if float64(composite) < 0.9*float64(lru) {
		t.Errorf("got %d hits by recency alone, lru %d, want at least 0.9 of it: the window does not climb", composite, lru)
	}
}

func BenchmarkPolicy(b *testing.B) {
	for _, order := range orders {
		b.Run(order.String(), func(b *testing.B) {
			const n = 100_000
			p := eviction.New[*item](eviction.Rules{MaxItems: n, Order: order})
			items := make([]*item, 2*n)
			for i := range items {
				items[i] = &item{id: uint64(i)}
			}

			zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.05, 1, 2*n-1)
			ids := make([]uint64, 1<<16)
			for i := range ids {
				ids[i] = zipf.Uint64()
			}

			b.ReportAllocs()
			i := 0
			for b.Loop() {
				x := items[ids[i&(1<<16-1)]]
				i++
				if x.in {
					p.Used(x)
					continue
				}
				x.in = true
				p.Add(x, 1, 0)
				for y, why := p.Next(0); why != eviction.Rest; y, why = p.Next(0) {
					y.in = false
				}
			}
		})
	}
}

func TestShedReturnsColdestFirst(t *testing.T) {
	for _, rules := range []eviction.Rules{{Idle: 8}, {MaxItems: 10}} {
		p := eviction.New[*item](rules)
		items := []*item{{id: 0}, {id: 1, used: 1}, {id: 2, used: 2}}
		for _, x := range items {
			next(p, x.used)
			p.Add(x, 1, x.used)
		}

		next(p, 3)
		items[0].used = 3
		p.Used(items[0])
		var order []uint64
		for x, why := p.Shed(3); why != eviction.Rest; x, why = p.Shed(3) {
			if why == eviction.Pressure {
				order = append(order, x.id)
			}
		}

		if got := fmt.Sprint(order); got != "[1 2 0]" || p.Bytes() != 0 {
			t.Errorf("%+v: got %s and %d bytes left, want [1 2 0] and none", rules, got, p.Bytes())
		}
	}
}
