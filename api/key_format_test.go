package api

import "testing"

// Entities store these IDs, so every later release must derive the same ones.
func TestGoldenCommandIDs(t *testing.T) {
	k, to := &key{text: "key", owner: "anna"}, target{"account", "anna", "pay"}
	id := k.commandID(to, 2)
	if want := "key/4551119c334a757d3837a7b3"; id != want {
		t.Errorf("got %q, want %q", id, want)
	}
	scoped, err := k.acquireCommandID(t.Context(), to, id, false)
	if want := id + "§3b2a46bc5673e424478a072a190b56ca"; scoped != want || err != nil {
		t.Errorf("got %q, %v, want %q", scoped, err, want)
	}
}
