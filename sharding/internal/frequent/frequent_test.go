package frequent_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/holdfast-go/holdfast/sharding/internal/frequent"
)

func TestSummaryErrorBounds(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		m := 1 + rng.IntN(60)
		s := frequent.New(m)
		zipf := rand.NewZipf(rng, 1.1, 1, 2000)
		exact := map[string]uint64{}
		n := rng.IntN(20_000)
		for range n {
			name := strconv.FormatUint(zipf.Uint64(), 10)
			exact[name]++
			s.Add(name)
		}

		all := s.All()
		if s.Total() != uint64(n) || len(all) > m {
			t.Fatalf("seed %d: got a total of %d and %d counters, want %d and at most %d", seed, s.Total(), len(all), n, m)
		}
		var sum uint64
		for i, c := range all {
			sum += c.Count
			if got := exact[c.Name]; got > c.Count || got < c.Count-c.Error {
				t.Errorf("seed %d: %s came %d times, got %+v", seed, c.Name, got, c)
			}
			if i > 0 && c.Count > all[i-1].Count {
				t.Errorf("seed %d: got %+v behind %+v, want the largest first", seed, c, all[i-1])
			}
			delete(exact, c.Name)
		}

		if sum != uint64(n) {
			t.Errorf("seed %d: got counts that add up to %d, want %d", seed, sum, n)
		}
		for name, count := range exact {
			if count > uint64(n/m) {
				t.Errorf("seed %d: %s came %d times of %d and has none of %d counters", seed, name, count, n, m)
			}
		}

		s.Reset()
		s.Add("x")
		if s.Total() != 1 || !slices.Equal(s.All(), []frequent.Count{{Name: "x", Count: 1}}) {
			t.Errorf("seed %d: got %v after a reset, want only x", seed, s.All())
		}
	}
}

func BenchmarkAdd(b *testing.B) {
	s := frequent.New(128)
	zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.1, 1, 100_000)
	names := make([]string, 1<<14)
	for i := range names {
		names[i] = strconv.FormatUint(zipf.Uint64(), 10)
	}
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		s.Add(names[i&(1<<14-1)])
		i++
	}
}
