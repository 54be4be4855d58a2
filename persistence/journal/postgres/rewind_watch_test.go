package postgres

import "testing"

// A read that finishes after a later one returns an older version, which is not a rewind.
func TestOvertakenReadIsNoRewind(t *testing.T) {
	w := &claimWatch{clusters: map[string]*watchedClaim{}}
	defer w.add("bank")()
	version := func(v uint64) sighting { return sighting{version: v, running: true, server: 1} }
	w.record("bank", sighting{}, version(5))

	earlier, _ := w.latest("bank")
	if w.record("bank", earlier, version(7)) || w.record("bank", earlier, version(6)) {
		t.Fatal("two concurrent reads have shown a rewind")
	}

	earlier, _ = w.latest("bank")
	if !w.record("bank", earlier, version(6)) {
		t.Error("a read that started after version 7 was seen has shown no rewind")
	}
}
