//go:build unix

package chaos_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
)

// entry is a message as an entity logged it.
type entry struct {
	numbered

	Shard, Generation uint32
	Epoch             uint64
}

const (
	entrySize = 32
	// maxShown bounds the violations that are listed.
	maxShown = 20
)

func (r entry) append(b []byte) []byte {
	for _, v := range []uint32{r.Sender, r.Entity, r.Shard, r.Generation} {
		b = binary.LittleEndian.AppendUint32(b, v)
	}
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, r.Seq), r.Epoch)
}

func readEntry(b []byte) entry {
	u32 := func(i int) uint32 { return binary.LittleEndian.Uint32(b[i:]) }
	return entry{
		numbered: numbered{Sender: u32(0), Entity: u32(4), Seq: binary.LittleEndian.Uint64(b[16:])},
		Shard:    u32(8), Generation: u32(12), Epoch: binary.LittleEndian.Uint64(b[24:]),
	}
}

// outcomes are how the messages of one sender to one entity ended, by number.
type outcomes []outcome

type outcome uint8

const (
	told     outcome = iota // a tell that was taken
	answered                // an ask
	notRun                  // an error that says so
	inDoubt                 // an error that says it may have run
)

func (o *outcomes) add(tell bool, err error) {
	switch {
	case err == nil && tell:
		*o = append(*o, told)
	case err == nil:
		*o = append(*o, answered)
	case sharding.MayHaveRun(err):
		*o = append(*o, inDoubt)
	default:
		*o = append(*o, notRun)
	}
}

// stretch is what one assignment of a shard ran of a sender's messages to an
// entity.
type stretch struct {
	generation  uint32
	epoch       uint64
	first, last uint64
}

// findings are what the logs show.
type findings struct {
	entries, assignments int
	// missing tells were taken and did not run; it is not a violation if they were
	// counted as lost.
	missing    int
	violations []string
}

func (f *findings) violation(format string, args ...any) {
	f.violations = append(f.violations, fmt.Sprintf(format, args...))
	if len(f.violations) > maxShown {
		f.violations = f.violations[:maxShown]
	}
}

// checkOrder compares what was sent with the logs of all nodes. Each reader is
// the log of one process.
func checkOrder(sent [][]outcomes, logs []io.Reader) (findings, error) {
	var f findings
	type assignment struct {
		shard, generation uint32
		epoch             uint64
	}
	type pair struct{ sender, entity uint32 }
	ran := map[pair][]bool{}
	stretches := map[pair][]stretch{}
	owner := map[assignment]int{}
	for process, log := range logs {
		at := map[pair]int{} // the stretch that the process is in
		b, err := io.ReadAll(log)
		if err != nil {
			return f, err
		}
		if len(b)%entrySize != 0 {
			return f, fmt.Errorf("the log of process %d has %d bytes: its last entry is torn", process, len(b))
		}

		for ; len(b) > 0; b = b[entrySize:] {
			r := readEntry(b)
			f.entries++
			a := assignment{r.Shard, r.Generation, r.Epoch}
			if p, ok := owner[a]; ok && p != process {
				f.violation("processes %d and %d both ran shard %d at epoch %d", p, process, r.Shard, r.Epoch)
			}

			owner[a] = process
			k := pair{r.Sender, r.Entity}
			o := sent[r.Sender][r.Entity]
			if r.Seq >= uint64(len(o)) {
				f.violation("sender %d, entity %d: message %d ran and was never sent", r.Sender, r.Entity, r.Seq)
				continue
			}
			if ran[k] == nil {
				ran[k] = make([]bool, len(o))
			}
			if ran[k][r.Seq] {
				f.violation("sender %d, entity %d: message %d ran twice", r.Sender, r.Entity, r.Seq)
			}

			ran[k][r.Seq] = true
			i, ok := at[k]
			if s := stretches[k]; ok && s[i].epoch == r.Epoch && s[i].generation == r.Generation {
				if r.Seq <= s[i].last {
					f.violation("sender %d, entity %d: message %d ran after %d, at epoch %d", r.Sender, r.Entity, r.Seq, s[i].last, r.Epoch)
				}
				s[i].last = r.Seq
				continue
			}
			at[k] = len(stretches[k])
			stretches[k] = append(stretches[k], stretch{r.Generation, r.Epoch, r.Seq, r.Seq})
		}
	}

	f.assignments = len(owner)
	for k, s := range stretches {
		slices.SortFunc(s, func(a, b stretch) int {
			if a.generation != b.generation {
				return int(a.generation) - int(b.generation)
			}
			return int(int64(a.epoch - b.epoch))
		})
		for i := 1; i < len(s); i++ {
			if s[i].first <= s[i-1].last {
				f.violation("sender %d, entity %d: message %d ran at epoch %d after %d at epoch %d", k.sender, k.entity, s[i].first, s[i].epoch, s[i-1].last, s[i-1].epoch)
			}
		}
	}

	for sender, entities := range sent {
		for entity, o := range entities {
			r := ran[pair{uint32(sender), uint32(entity)}]
			for seq, how := range o {
				did := r != nil && r[seq]
				switch {
				case how == told && !did:
					f.missing++
				case how == answered && !did:
					f.violation("sender %d, entity %d: message %d was answered and has not run", sender, entity, seq)
				case how == notRun && did:
					f.violation("sender %d, entity %d: message %d has run, and its error said that it had not", sender, entity, seq)
				}
			}
		}
	}
	return f, nil
}

func TestCheckOrderFindsViolations(t *testing.T) {
	e := func(seq, epoch uint64) entry {
		return entry{numbered: numbered{Seq: seq}, Shard: 3, Generation: 1, Epoch: epoch}
	}
	for name, c := range map[string]struct {
		sent    outcomes
		logs    [][]entry
		want    string
		missing int
	}{
		"two owners in turn":      {outcomes{told, answered, told}, [][]entry{{e(2, 9)}, {e(0, 5), e(1, 5)}}, "", 0},
		"an owner comes back":     {outcomes{told, answered, told}, [][]entry{{e(0, 5), e(2, 9)}, {e(1, 7)}}, "", 0},
		"a tell is gone":          {outcomes{told, told}, [][]entry{{e(1, 5)}}, "", 1},
		"open either way":         {outcomes{inDoubt, inDoubt}, [][]entry{{e(1, 5)}}, "", 0},
		"swapped":                 {outcomes{told, told}, [][]entry{{e(1, 5), e(0, 5)}}, "message 0 ran after 1", 0},
		"swapped between owners":  {outcomes{told, told}, [][]entry{{e(1, 5)}, {e(0, 9)}}, "message 0 ran at epoch 9 after 1 at epoch 5", 0},
		"twice":                   {outcomes{told}, [][]entry{{e(0, 5)}, {e(0, 9)}}, "message 0 ran twice", 0},
		"two owners at once":      {outcomes{told, told}, [][]entry{{e(0, 5)}, {e(1, 5)}}, "both ran shard 3 at epoch 5", 0},
		"answered, and not run":   {outcomes{answered}, [][]entry{{}}, "was answered and has not run", 0},
		"run, and said not to be": {outcomes{notRun}, [][]entry{{e(0, 5)}}, "its error said that it had not", 0},
		"never sent":              {outcomes{}, [][]entry{{e(0, 5)}}, "was never sent", 0},
	} {
		t.Run(name, func(t *testing.T) {
			var logs []io.Reader
			for _, l := range c.logs {
				var b []byte
				for _, r := range l {
					b = r.append(b)
				}
				logs = append(logs, strings.NewReader(string(b)))
			}
			f, err := checkOrder([][]outcomes{{c.sent}}, logs)
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(f.violations, "\n"); (c.want == "" && got != "") || !strings.Contains(got, c.want) || f.missing != c.missing {
				t.Errorf("got %q and %d missing, want %q and %d", got, f.missing, c.want, c.missing)
			}
		})
	}
}

// numbered is a message with its sender and its place among those of the sender
// to the entity, from 0.
type numbered struct {
	Sender, Entity uint32
	Seq            uint64
}
