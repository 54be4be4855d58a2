package porttest

import (
	"sync"
	"testing"
)

func TestHeldPortsAreExclusive(t *testing.T) {
	var mu sync.Mutex
	seen := map[int]bool{}
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for _, n := range []int{1, size, 3*size + 1, 5 + i} {
				first, release, err := Hold(n)
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(release)
				mu.Lock()
				for port := first; port < first+n; port++ {
					if seen[port] {
						t.Errorf("port %d is held twice", port)
					}
					seen[port] = true
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

func TestPortsInUseAreSkipped(t *testing.T) {
	port := Row(t, 1)
	l, err := listen(port)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // nothing was accepted
	block := (port - base) / size
	if release, err := holdBlocks(block+1, 1, port, 1); err == nil {
		release()
		t.Errorf("port %d was given away while somebody listens there", port)
	}
	if _, _, err := Hold(0); err == nil {
		t.Error("got no error for no ports")
	}
}
