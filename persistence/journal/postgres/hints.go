package postgres

import (
	"sync"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// hintsLen is the number of streams in each half of the cache, with about 150 bytes each.
const hintsLen = 1 << 16

// hints caches the last sequence number of streams. Looking them up in the statement would cost as much as
// the insert.
//
// A hint is used only for an append with the token under which it was made, and only for a shard that this
// store has claimed. While that token is current, which the statement checks with the fence locked, another
// store can write to the stream only with a copy of the token, as in an atomic write. The hint is then too low.
// If an append still matches it, the other store's event occupies its position, and the primary key rejects it.
//
// The cache has two halves. Entries that are used move to the new half. When that is full, the old half is
// dropped.
type hints struct {
	mu       sync.Mutex
	claimed  map[journal.Shard]journal.Token
	new, old map[streamKey]hint
}

type hint struct {
	shard int
	token journal.Token
	last  uint64
}

func newHints() *hints {
	return &hints{claimed: map[journal.Shard]journal.Token{}, new: map[streamKey]hint{}}
}

// recordClaim stores the token that this store has got for a shard.
func (h *hints) recordClaim(sh journal.Shard, t journal.Token) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.Compare(h.claimed[sh]) > 0 {
		h.claimed[sh] = t
	}
}

// token returns this store's last token for the shard.
func (h *hints) token(sh journal.Shard) (journal.Token, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t, ok := h.claimed[sh]
	return t, ok
}

// confirmsEnd reports whether the cache confirms that the append begins at the end of its stream.
func (h *hints) confirmsEnd(a *journal.Append) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	have, ok := h.get(streamKey{a.Stream.Type, a.Stream.ID})
	return ok && have.shard == a.Stream.Index && have.token == a.Token && have.last == a.Expected
}

// get returns a hint and moves it to the new half.
func (h *hints) get(k streamKey) (hint, bool) {
	have, ok := h.new[k]
	if ok {
		return have, true
	}
	have, ok = h.old[k]
	if ok {
		h.set(k, have)
	}
	return have, ok
}

func (h *hints) set(k streamKey, x hint) {
	if len(h.new) >= hintsLen {
		h.old, h.new = h.new, make(map[streamKey]hint, hintsLen)
	}
	h.new[k] = x
}

// recordEnd caches the end of a stream that was seen under a token. Calls may come out of order, so the larger
// number counts.
func (h *hints) recordEnd(s journal.Stream, t journal.Token, last uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.claimed[s.Shard] != t {
		return
	}
	k := streamKey{s.Type, s.ID}
	if have, ok := h.get(k); ok && have.token == t && have.shard == s.Index && have.last >= last {
		return
	}
	h.set(k, hint{s.Index, t, last})
}

// drop removes a stream whose end is not certain.
func (h *hints) drop(s journal.Stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	k := streamKey{s.Type, s.ID}
	delete(h.new, k)
	delete(h.old, k)
}
