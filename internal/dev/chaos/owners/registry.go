package owners

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// maxLine bounds a message.
const maxLine = 2 << 10

// message of an entity.
type message struct {
	// Entity is type and id.
	Entity string `json:"e"`
	// Activation is unique among all activations of all nodes.
	Activation string `json:"a"`
	// Touch counts the activation's messages, from 1.
	Touch uint64 `json:"n"`
	// Was is the last touch after whose answer the activation was still the owner, 0
	// when that is not known of the one before this.
	Was uint64 `json:"w,omitempty"`
	// Over says that this is its last message, which is not a touch.
	Over bool `json:"o,omitempty"`
}

// span is the time through which an activation is proved to be the owner.
type span struct {
	first, last time.Duration
	proved      bool
	// pending is when the youngest touch came, which may be proved yet.
	pending time.Duration
	touch   uint64
}

// Registry records when each activation owns its entity. The zero value is ready to use.
type Registry struct {
	mu       sync.Mutex
	began    time.Time
	entities map[string]map[string]*span
	touches  int
	proofs   int
}

// Overlap is a period in which an entity had two owners.
type Overlap struct {
	Entity string `json:"entity"`
	// One and Other identify the activations, by node, epoch and a serial number.
	One   string `json:"one"`
	Other string `json:"other"`
	// From and To delimit the period in which both were confirmed owners, on the registry's clock.
	From time.Duration `json:"from"`
	To   time.Duration `json:"to"`
}

// String implements fmt.Stringer.
func (o Overlap) String() string {
	return fmt.Sprintf("%s has two owners from %v to %v: %s and %s", o.Entity, o.From, o.To, o.One, o.Other)
}

// Summary counts the observations of a registry.
type Summary struct {
	Entities    int `json:"entities"`
	Activations int `json:"activations"`
	// Touches counts the reports of entities, and Proofs those whose ownership was confirmed afterwards.
	Touches int `json:"touches"`
	Proofs  int `json:"proofs"`
}

// Serve responds to entities that connect to l. It closes l and returns when ctx is done.
func (r *Registry) Serve(ctx context.Context, l net.Listener) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer stop()

	for {
		conn, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("owners: accepting: %w", err)
		}
		wg.Go(func() { r.serve(ctx, conn) })
	}
}

func (r *Registry) serve(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	defer conn.Close() //nolint:errcheck // the entity sees that it is closed
	lines := bufio.NewScanner(conn)
	lines.Buffer(make([]byte, maxLine), maxLine)
	for lines.Scan() {
		var m message
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil || m.Entity == "" || m.Activation == "" {
			return // nobody who speaks the protocol
		}
		r.recordMessage(m)
		if _, err := conn.Write([]byte{'\n'}); err != nil {
			return
		}
	}
}

func (r *Registry) recordMessage(m message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.began.IsZero() {
		r.began, r.entities = time.Now(), map[string]map[string]*span{}
	}

	now := time.Since(r.began)
	of := r.entities[m.Entity]
	if of == nil {
		of = map[string]*span{}
		r.entities[m.Entity] = of
	}

	s := of[m.Activation]
	if s == nil {
		s = &span{}
		of[m.Activation] = s
	}

	if m.Was != 0 && m.Was == s.touch {
		if !s.proved {
			s.proved, s.first = true, s.pending
		}
		s.last = s.pending
		r.proofs++
	}

	// A message may be many seconds late, when its sender was cut off: the touch is old
	// then, and not of now.
	if m.Touch > s.touch && !m.Over {
		s.pending, s.touch = now, m.Touch
		r.touches++
	}
}

// Overlaps returns all periods with two owners, sorted by entity.
func (r *Registry) Overlaps() []Overlap {
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []Overlap
	for _, entity := range slices.Sorted(maps.Keys(r.entities)) {
		type owner struct {
			name string
			span
		}
		var all []owner
		for name, s := range r.entities[entity] {
			if s.proved {
				all = append(all, owner{name, *s})
			}
		}

		slices.SortFunc(all, func(a, b owner) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.name, b.name)) })
		latest := 0 // the one that is proved longest so far
		for i := 1; i < len(all); i++ {
			if all[i].first < all[latest].last {
				found = append(found, Overlap{Entity: entity, One: all[latest].name, Other: all[i].name, From: all[i].first, To: min(all[latest].last, all[i].last)})
			}
			if all[i].last > all[latest].last {
				latest = i
			}
		}
	}
	return found
}

// Summary returns the counts so far.
func (r *Registry) Summary() Summary {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Summary{Entities: len(r.entities), Touches: r.touches, Proofs: r.proofs}
	for _, of := range r.entities {
		s.Activations += len(of)
	}
	return s
}

// ErrNothingSeen means that no entity has reported, usually because the nodes lack the registry's
// address.
var ErrNothingSeen = errors.New("owners: no entity has reported to the registry: pass its address to all nodes")
