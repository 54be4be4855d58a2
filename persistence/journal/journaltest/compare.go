package journaltest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	compareSteps  = 150
	compareShards = 2
	compareIDs    = 4
)

// Compare checks that store behaves like model, which is a reference implementation such as
// the memory journal. Both journals must be empty. Compare sends the same random claims and
// appends to both, including many that are deliberately invalid. It fails the test if their
// results or data differ.
func Compare(t *testing.T, store, model journal.Journal, seed uint64) {
	t.Helper()
	t.Logf("seed %d", seed)
	c := &comparison{
		rnd: rand.New(rand.NewPCG(seed, 1)), store: store, model: model,
		tokens: map[int][]journal.Token{}, lasts: map[journal.Stream]uint64{},
		// The time must be old enough to be stored unchanged, however long the test runs, because a store
		// may adjust a timestamp that is close to the current time.
		now: time.Now().Add(-time.Hour).Truncate(time.Microsecond),
	}
	for step := range compareSteps {
		var diff string
		if c.rnd.IntN(10) == 0 || step == 0 {
			diff = c.claim(t.Context())
		} else {
			diff = c.append(t.Context())
		}
		if diff == "" && (step%15 == 0 || step == compareSteps-1) {
			diff = c.compareStreams(t.Context())
		}
		if diff != "" {
			t.Fatalf("step %d: %s", step, diff)
		}
	}

	// An event may appear in a tail a little later.
	want, err := formatTails(t.Context(), model)
	if err != nil {
		t.Fatal(err)
	}

	var got string
	for deadline := time.Now().Add(tailTimeout(t)); got != want && time.Now().Before(deadline); {
		if got, err = formatTails(t.Context(), store); err != nil {
			t.Fatal(err)
		}
	}

	if got != want {
		t.Fatalf("tails: got\n%s\nwant\n%s", got, want)
	}
}

type comparison struct {
	rnd          *rand.Rand
	store, model journal.Journal
	tokens       map[int][]journal.Token // granted, by shard, newest last
	lasts        map[journal.Stream]uint64
	now          time.Time
	made         int
}

func (c *comparison) claim(ctx context.Context) string {
	sh := shard(c.rnd.IntN(compareShards))
	generation, epoch := uint64(1+c.rnd.IntN(2)), uint64(1+c.rnd.IntN(5))
	want, wantErr := c.model.Claim(ctx, sh, generation, epoch, "n")
	got, gotErr := c.store.Claim(ctx, sh, generation, epoch, "n")
	if got != want || formatError(gotErr) != formatError(wantErr) {
		return fmt.Sprintf("claim of %v for %d/%d: got %+v %s, want %+v %s", sh, generation, epoch, got, formatError(gotErr), want, formatError(wantErr))
	}
	if wantErr == nil {
		c.tokens[sh.Index] = append(c.tokens[sh.Index], want)
	}
	return ""
}

func (c *comparison) stream() journal.Stream {
	n := c.rnd.IntN(compareIDs)
	return journal.Stream{Shard: shard(n % compareShards), ID: fmt.Sprint("stream ", n)}
}

// randomAppend returns a random append, which is usually valid. end has the last number of each stream so far in the
// batch.
func (c *comparison) randomAppend(end map[journal.Stream]uint64) journal.Append {
	st := c.stream()
	if _, ok := end[st]; !ok {
		end[st] = c.lasts[st]
	}
	a := journal.Append{Stream: st, Expected: end[st], Time: c.now.Add(time.Duration(c.made) * time.Millisecond)}
	if granted := c.tokens[st.Index]; len(granted) > 0 {
		a.Token = granted[len(granted)-1]
		if c.rnd.IntN(12) == 0 {
			a.Token = granted[c.rnd.IntN(len(granted))]
		}
	}

	if c.rnd.IntN(8) == 0 {
		a.Expected = uint64(c.rnd.IntN(int(end[st]) + 3))
	}
	for range c.rnd.IntN(4) {
		c.made++
		a.Events = append(a.Events, journal.Event{Type: "noted", Version: uint16(c.made), Payload: []byte(fmt.Sprint("event ", c.made))})
	}
	if c.rnd.IntN(3) == 0 {
		a.Command = &journal.Command{ID: fmt.Sprint("command ", c.rnd.IntN(30)), Hash: [16]byte{byte(c.made)}, Reply: []byte(fmt.Sprint("reply ", c.made))}
	}
	if c.rnd.IntN(6) == 0 {
		a.Snapshot = &journal.Snapshot{Seq: uint64(c.rnd.IntN(int(end[st]) + 4)), Payload: []byte(fmt.Sprint("state ", c.made))}
	}

	a.Forget = c.rnd.IntN(10) == 0
	end[st] = a.Expected + uint64(len(a.Events))
	return a
}

func (c *comparison) append(ctx context.Context) string {
	end := map[journal.Stream]uint64{}
	var batch []journal.Append
	for range 1 + c.rnd.IntN(12) {
		batch = append(batch, c.randomAppend(end))
	}

	want := c.model.Append(ctx, batch)
	got := c.store.Append(ctx, batch)
	for i, a := range batch {
		if got[i].Seq != want[i].Seq || formatError(got[i].Err) != formatError(want[i].Err) {
			return fmt.Sprintf("append %d of %d: %+v\ngot  %d %s\nwant %d %s", i, len(batch), a, got[i].Seq, formatError(got[i].Err), want[i].Seq, formatError(want[i].Err))
		}
		var conflict *journal.ConflictError
		switch {
		case want[i].Err == nil:
			c.lasts[a.Stream] = want[i].Seq
		case errors.As(want[i].Err, &conflict):
			c.lasts[a.Stream] = conflict.Actual
		}
	}
	return ""
}

// formatError returns the kind of an error and its data, without its text.
func formatError(err error) string {
	var fenced *journal.FencedError
	var conflict *journal.ConflictError
	var duplicate *journal.DuplicateError
	var invalid *journal.InvalidError
	var large *journal.TooLargeError
	switch {
	case err == nil:
		return "written"
	case errors.As(err, &fenced):
		return fmt.Sprintf("fenced %+v by %+v", fenced.Held, fenced.Current)
	case errors.As(err, &conflict):
		return fmt.Sprintf("conflict of %d at %d", conflict.Expected, conflict.Actual)
	case errors.As(err, &duplicate):
		return "duplicate of " + formatCommand(duplicate.Recorded)
	case errors.As(err, &invalid):
		return "invalid " + invalid.Field
	case errors.As(err, &large):
		return fmt.Sprintf("too large %d", large.Size)
	}
	return err.Error()
}

func formatCommand(c journal.Command) string {
	return fmt.Sprintf("%s %x %s at %d, %d", c.ID, c.Hash, c.Reply, c.Seq, c.Time.UnixNano())
}

// compareStreams compares the contents of every stream.
func (c *comparison) compareStreams(ctx context.Context) string {
	for n := range compareIDs {
		st := journal.Stream{Shard: shard(n % compareShards), ID: fmt.Sprint("stream ", n)}
		after := uint64(c.rnd.IntN(int(c.lasts[st]) + 1))
		limit := c.rnd.IntN(6)
		got, gotErr := contents(ctx, c.store, st, after, limit)
		want, wantErr := contents(ctx, c.model, st, after, limit)
		if err := errors.Join(gotErr, wantErr); err != nil {
			return err.Error()
		}
		if got != want {
			return fmt.Sprintf("%s after %d, limit %d: got\n%s\nwant\n%s", st.ID, after, limit, got, want)
		}
	}
	return ""
}

func contents(ctx context.Context, j journal.Journal, st journal.Stream, after uint64, limit int) (string, error) {
	var b bytes.Buffer
	for more := true; more; {
		page, err := j.Read(ctx, st, after, limit)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&b, "forgotten", page.Forgotten, "more", page.More)
		for _, e := range page.Events {
			fmt.Fprintln(&b, formatEvent(e))
			after = e.Seq
		}
		more = page.More
	}

	snap, ok, err := j.Snapshot(ctx, st)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(&b, "snapshot %v %d %s\n", ok, snap.Seq, snap.Payload)
	for n := range 30 {
		cmd, ok, err := j.Command(ctx, st, fmt.Sprint("command ", n))
		if err != nil {
			return "", err
		}
		if ok {
			fmt.Fprintln(&b, formatCommand(cmd))
		}
	}
	return b.String(), nil
}

func formatEvent(e journal.Recorded) string {
	return fmt.Sprintf("%d %s %d %s %+v %d", e.Seq, e.Type, e.Version, e.Payload, e.Token, e.Time.UnixNano())
}

// formatTails returns the events of each stream in the tails, as text.
func formatTails(ctx context.Context, j journal.Journal) (string, error) {
	seen := map[string]string{}
	for n := range journal.Slices {
		next := journal.Offset("")
		for more := true; more; {
			page, err := j.Tail(ctx, journal.Slice{Type: "account", Index: n}, next, 5)
			if err != nil {
				return "", err
			}
			for _, e := range page.Events {
				seen[e.ID] += formatEvent(e.Recorded) + "\n"
			}
			next, more = page.Next, page.More
		}
	}
	return fmt.Sprint(seen), nil // sorted by key
}
