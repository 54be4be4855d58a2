package nemesis

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// breakable is a target with a store that can be broken.
type breakable struct {
	*paper

	broken bool
	twice  int
}

func (b *breakable) fault(what string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.broken {
		b.twice++
	}
	b.broken = true
	b.note("%s", what)
	return nil
}

func (b *breakable) StoreDown(context.Context) error                { return b.fault("down") }
func (b *breakable) StoreSlow(context.Context, time.Duration) error { return b.fault("slow") }

func (b *breakable) StoreUp(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.broken = false
	return nil
}

// The end of one fault would be that of the other.
func TestStoreFaultsDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan := Plan{Length: time.Minute, Faults: []Fault{
			{N: 1, Kind: StoreSlow, At: time.Second, Lasts: 10 * time.Second},
			{N: 2, Kind: StoreDown, At: 2 * time.Second, Lasts: 10 * time.Second},
		}}
		b := &breakable{paper: newPaper()}
		done, err := runner(t, b, plan).Run(t.Context())
		if err != nil || len(done) != 2 || len(b.did) != 2 || b.broken || b.twice != 0 {
			t.Errorf("got %+v, %v; did %q, broken %v, %d times while it was broken; want slow, then down, and none left", done, err, b.did, b.broken, b.twice)
		}
	})
}
