package seal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// KeySize is the length of a key in bytes.
	KeySize = 32
	// MaxKeys is the maximum number of keys per person, including rotated keys.
	MaxKeys = 100
	// DefaultCacheFor is the default of Config.CacheFor.
	DefaultCacheFor = time.Minute
	// DefaultMaxCached is the default of Config.MaxCached.
	DefaultMaxCached = 10_000
)

// Store stores each person's keys. The key store and its backups must be separate from any store
// that holds sealed values. Use [InJournal], or write your own implementation, for example to
// encrypt the keys with a key management service. Implementations must be safe for concurrent
// use. In each method, the argument "of" is the person's id.
type Store interface {
	// Load returns the keys of a person, oldest first. A person without keys has an empty
	// list. If the person's keys have been erased, Load returns ErrErased.
	Load(ctx context.Context, of string) (keys [][]byte, err error)
	// Add stores key at index n in the person's list of keys, counting from 0. If the list
	// already has a key at that index, Add keeps the existing key. In both cases, Add
	// returns all of the person's keys, like Load.
	Add(ctx context.Context, of string, n int, key []byte) (keys [][]byte, err error)
	// Erase deletes all keys of a person. From then on, Load and Add return ErrErased.
	Erase(ctx context.Context, of string) error
}

// Config configures [Keys]. A field left at its zero value uses the default.
type Config struct {
	// CacheFor is how long a node caches a person's keys. [Keys.Erase] clears only the
	// calling node's cache, so other nodes can still open the person's values for up to
	// this long. Defaults to 1 minute. A negative value disables the cache.
	CacheFor time.Duration
	// MaxCached is the largest number of persons whose keys are cached. Defaults to 10,000.
	MaxCached int
}

// Keys seals and opens values.
type Keys struct {
	store Store
	cfg   Config

	mu     sync.Mutex
	cached map[string]entry
	// erasures counts the calls of Erase. The result of a store call is not cached if
	// the count has changed since the call started, because it may contain an erased key.
	erasures atomic.Uint64
}

type entry struct {
	keys  [][]byte
	until time.Time
}

// New returns a Keys backed by store.
func New(store Store, cfg Config) *Keys {
	cfg.CacheFor = cmp.Or(cfg.CacheFor, DefaultCacheFor)
	cfg.MaxCached = cmp.Or(max(cfg.MaxCached, 0), DefaultMaxCached)
	return &Keys{store: store, cfg: cfg, cached: map[string]entry{}}
}

// Erase permanently deletes the keys of the person with the given ID. Afterwards, the
// person's sealed values cannot be opened, wherever they are stored. No new values can be
// sealed for that ID, so a person who signs up again needs a new ID. Other nodes may keep
// using cached keys for up to Config.CacheFor.
func (k *Keys) Erase(ctx context.Context, of string) error {
	err := k.store.Erase(ctx, of)
	k.mu.Lock()
	k.erasures.Add(1)
	delete(k.cached, of)
	k.mu.Unlock()
	if err != nil {
		return fmt.Errorf("seal: erase the key of %q: %w", of, err)
	}
	return nil
}

// Rotate creates a new key for sealing a person's future values. Older values can still be
// opened. Other nodes may keep using the old key for up to Config.CacheFor.
//
// The same value seals to different bytes after a rotation. When you retry a command, send
// the same sealed values as in the first attempt. If you call Seal again, the entity may
// not recognize the request as a retry.
func (k *Keys) Rotate(ctx context.Context, of string) error {
	keys, err := k.load(ctx, of)
	if err == nil {
		_, err = k.add(ctx, of, len(keys))
	}
	return err
}

// keysForSealing returns the keys of a person. The last one seals new values.
func (k *Keys) keysForSealing(ctx context.Context, of string) ([][]byte, error) {
	if of == "" {
		return nil, errors.New("seal: a value needs the id of its person")
	}
	keys := k.cachedKeys(of)
	if len(keys) > 0 {
		return keys, nil
	}
	keys, err := k.load(ctx, of)
	if err != nil || len(keys) > 0 {
		return keys, err
	}
	return k.add(ctx, of, 0)
}

// keyForOpening returns key number n of a person.
func (k *Keys) keyForOpening(ctx context.Context, of string, n int) ([]byte, error) {
	keys := k.cachedKeys(of)
	if n >= len(keys) { // another node may have just created it
		var err error
		if keys, err = k.load(ctx, of); err != nil {
			return nil, err
		}
	}
	if n >= len(keys) {
		return nil, fmt.Errorf("%w: its key is not in the store", ErrUnreadable)
	}
	k.recordUse(ctx, of, keys)
	return keys[n], nil
}

func (k *Keys) cachedKeys(of string) [][]byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	if e, ok := k.cached[of]; ok && time.Now().Before(e.until) {
		return e.keys
	}
	return nil
}

func (k *Keys) load(ctx context.Context, of string) ([][]byte, error) {
	return k.fetch(of, func() ([][]byte, error) { return k.store.Load(ctx, of) })
}

func (k *Keys) add(ctx context.Context, of string, n int) ([][]byte, error) {
	if n >= MaxKeys {
		return nil, fmt.Errorf("seal: %q has %d keys, which is the maximum", of, n)
	}
	key := make([]byte, KeySize)
	_, _ = rand.Read(key) // never fails
	return k.fetch(of, func() ([][]byte, error) { return k.store.Add(ctx, of, n, key) })
}

// fetch calls the store and caches the result, whose lifetime starts with the call.
func (k *Keys) fetch(of string, call func() ([][]byte, error)) ([][]byte, error) {
	asked, erasures := time.Now(), k.erasures.Load()
	keys, err := call()
	if err == nil {
		for _, key := range keys {
			if len(key) != KeySize {
				err = fmt.Errorf("the store has a key of %d bytes, want %d", len(key), KeySize)
			}
		}
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil {
		delete(k.cached, of)
		return nil, fmt.Errorf("seal: the key of %q: %w", of, err)
	}
	if k.cfg.CacheFor < 0 || len(keys) == 0 || k.erasures.Load() != erasures {
		return keys, nil
	}

	if _, ok := k.cached[of]; !ok && len(k.cached) >= k.cfg.MaxCached {
		for other := range k.cached { // any one, because the order of a map is random
			delete(k.cached, other)
			break
		}
	}
	k.cached[of] = entry{keys, asked.Add(k.cfg.CacheFor)}
	return keys, nil
}
