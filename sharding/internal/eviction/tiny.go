package eviction

import "math"

// tiny is the state of W-TinyLFU besides the lists: how often items were used lately, and the size
// of the window.
type tiny struct {
	// words of 16 counters of 4 bits. Their number is a power of two.
	words []uint64
	// counted uses since the last halving.
	counted int
	// window is its part of all items, and step the next change of it.
	window, step float64
	// hits and misses since the last change, and the share of hits before it.
	hits, misses int
	before       float64
	dice         uint64
}

const (
	// depth is how many counters a name has; the smallest counts.
	depth = 4
	// minWords is the size of a sketch to begin with.
	minWords = 256
	// halveAfter is the number of uses per word after which all counts are halved, so that old uses
	// lose weight.
	halveAfter = 10
	// The window's part of all items: leastWindow at the beginning.
	leastWindow, mostWindow = 0.01, 0.8
	// The window changes by firstStep of all items, and then each time by stepDecay of the last
	// change. It begins with firstStep again when the hit rate has changed by restartAt.
	firstStep, stepDecay, restartAt = 0.0625, 0.98, 0.05
	// warm is the count above which a candidate is sometimes admitted although it is used no more
	// often than the victim. So no client can keep all other items out with ids that share
	// counters.
	warm = 6
)

func newTiny() *tiny {
	return &tiny{words: make([]uint64, minWords), window: leastWindow, step: firstStep, dice: 1}
}

// recordMiss counts the use of an item that was not in memory.
func (t *tiny) recordMiss(hash uint64, items int) {
	t.misses++
	t.countUse(hash, items)
}

// recordHit counts the use of an item in memory.
func (t *tiny) recordHit(hash uint64, items int) {
	t.hits++
	t.countUse(hash, items)
}

func (t *tiny) countUse(hash uint64, items int) {
	if items > len(t.words) && len(t.words) < 1<<26 {
		// The counts are lost. That happens only while the policy fills up.
		t.words, t.counted = make([]uint64, 2*len(t.words)), 0
	}
	grown := false
	for i := range uint64(depth) {
		word, shift := t.counterPosition(hash, i)
		if t.words[word]>>shift&15 < 15 {
			t.words[word] += 1 << shift
			grown = true
		}
	}

	if grown {
		t.counted++
		if t.counted >= halveAfter*len(t.words) {
			for i := range t.words {
				t.words[i] = t.words[i] >> 1 & 0x7777777777777777
			}
			t.counted /= 2
		}
	}

	if t.hits+t.misses >= halveAfter*max(items, minWords) {
		t.adaptWindow()
	}
}

// counterPosition returns the i-th counter of an item.
func (t *tiny) counterPosition(hash, i uint64) (word, shift uint64) {
	h := (hash + i) * 0x9e3779b97f4a7c15
	h ^= h >> 32
	return h & uint64(len(t.words)-1), (hash>>60&3*depth + i) * 4 & 63
}

func (t *tiny) frequency(hash uint64) uint64 {
	least := uint64(15)
	for i := range uint64(depth) {
		word, shift := t.counterPosition(hash, i)
		least = min(least, t.words[word]>>shift&15)
	}
	return least
}

// admits reports whether the candidate stays in memory instead of the victim.
func (t *tiny) admits(candidate, victim uint64) bool {
	c, v := t.frequency(candidate), t.frequency(victim)
	if c > v {
		return true
	}
	if c < warm {
		return false
	}
	t.dice ^= t.dice << 13
	t.dice ^= t.dice >> 7
	t.dice ^= t.dice << 17
	return t.dice&127 == 0
}

// adaptWindow changes the window in the direction that has improved the hit rate, or reverses.
func (t *tiny) adaptWindow() {
	rate := float64(t.hits) / float64(t.hits+t.misses)
	t.hits, t.misses = 0, 0
	change := rate - t.before
	t.before = rate
	if change < 0 {
		t.step = -t.step
	}
	t.window = min(max(t.window+t.step, leastWindow), mostWindow)
	if math.Abs(change) >= restartAt {
		t.step = math.Copysign(firstStep, t.step)
	} else {
		t.step *= stepDecay
	}
}
