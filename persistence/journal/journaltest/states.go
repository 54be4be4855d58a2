package journaltest

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkStateBatches writes the batches of a durable state, including rejections and repeated commands.
func checkStateBatches(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	rnd := rand.New(rand.NewPCG(1, 0))
	recorded := map[string]bool{}
	var last uint64
	var state string

	for range 30 {
		batch := randomStates(rnd, tok, last)
		for i, r := range j.Append(t.Context(), batch) {
			a := &batch[i]
			fits := a.Expected == last && !recorded[a.Command.ID]
			if fits != (r.Err == nil) {
				t.Fatalf("command %s at revision %d of %d: got %v, want success to be %t", a.Command.ID, a.Expected, last, r.Err, fits)
			}
			if !fits {
				continue
			}

			recorded[a.Command.ID] = true
			if len(a.Events) > 0 {
				last, state = last+1, a.Command.ID
			}
		}

		page, err := j.Read(t.Context(), stream("a"), 0, 1)
		if err != nil || page.More || page.Forgotten != last-1 || len(page.Events) != 1 || string(page.Events[0].Payload) != state {
			t.Fatalf("got %+v, %v; want only state %q at revision %d", page, err, state, last)
		}
	}
}

// randomStates returns a batch that continues from revision seq. Each state equals the ID of its command.
func randomStates(rnd *rand.Rand, tok journal.Token, seq uint64) []journal.Append {
	batch := make([]journal.Append, 1+rnd.IntN(8))
	for i := range batch {
		id := strconv.Itoa(rnd.IntN(400))
		batch[i] = newAppend(tok, "a", seq)
		batch[i].Command = &journal.Command{ID: id}

		if seq == 0 || rnd.IntN(4) > 0 {
			batch[i].Events, batch[i].Forget = []journal.Event{event(id)}, seq > 0
			seq++
		}
	}
	return batch
}
