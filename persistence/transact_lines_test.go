package persistence

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// newChain returns a transaction whose entities have one or two steps each. Its strings contain the separators of lines.
func newChain(entities int) transaction {
	t := transaction{Digest: "d", CommandID: appendsStart}
	for i := range entities {
		name := entityName{"account", strconv.Itoa(i) + stepsStart}
		for range 1 + i%2 {
			t.Steps = append(t.Steps, step{entityName: name, Method: "pay", Request: []byte("1"), Index: len(t.Steps)})
		}
	}
	t.Recorder, t.Receipt.Replies = t.Steps[0].entityName, make([][]byte, len(t.Steps))
	return t
}

// visitNext changes t as its next entity would.
func visitNext(t transaction) transaction {
	name := t.Steps[0].entityName
	t.Receipt.Replies = slices.Clone(t.Receipt.Replies)
	for len(t.Steps) > 0 && t.Steps[0].entityName == name {
		t.Receipt.Replies[t.Steps[0].Index], t.Steps = []byte(name.ID[:1]), t.Steps[1:]
	}

	t.addAppend(&journal.Append{
		Stream: journal.Stream{Shard: journal.Shard{Type: name.Type}, ID: name.ID},
		Events: []journal.Event{{Type: "paid", Payload: []byte("1")}}, Time: time.Unix(1, 0).UTC(),
	})
	t.used = nil
	return t
}

func mustEncode(t *testing.T, message transaction) []byte {
	t.Helper()
	text, err := joinMethod.EncodeRequest(message)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func mustDecode(t *testing.T, text []byte) transaction {
	t.Helper()
	message, err := joinMethod.DecodeRequest(text)
	if err != nil {
		t.Fatalf("decoding %s: %v", text, err)
	}
	return typed[transaction](message)
}

// Each entity sees its steps and the total size, and the last one all appends, wherever the entities are.
func TestChainWithEveryKindOfHop(t *testing.T) {
	const entities, patterns = 6, 3 * 3 * 3 * 3 * 3
	const sameNode, otherNode, withoutLines = 0, 1, 2
	size := func(message transaction) int {
		for i := range message.Appends {
			message.EarlierSize += message.Appends[i].Size()
		}
		return message.EarlierSize
	}

	for pattern := range patterns {
		got, want := newChain(entities), newChain(entities)
		for hop, kinds := 1, pattern; hop < entities; hop, kinds = hop+1, kinds/3 {
			got, want = visitNext(got), visitNext(want)
			switch kinds % 3 {
			case sameNode:
				if err := got.decodeForNext(); err != nil {
					t.Fatal(err)
				}
			case otherNode:
				got = mustDecode(t, mustEncode(t, got))
				if len(got.Steps) > 3 || (len(got.Appends) > 0 && !got.endsAtNext()) {
					t.Fatalf("pattern %d, hop %d: got %+v, want only the steps of two entities decoded", pattern, hop, got)
				}
			case withoutLines:
				var whole transaction
				if err := json.Unmarshal(mustEncode(t, got), &whole); err != nil {
					t.Fatal(err)
				}
				whole.EarlierSize = 0 // release 15 drops it
				text, _ := json.Marshal(whole)
				got = mustDecode(t, text)
			}

			if size(got) != size(want) || got.endsAtNext() != (hop == entities-1) {
				t.Fatalf("pattern %d, hop %d: got %+v, want the size and the last entity of %+v", pattern, hop, got, want)
			}
		}

		gotText, _ := json.Marshal(got)
		wantText, _ := json.Marshal(want)
		if !bytes.Equal(gotText, wantText) {
			t.Fatalf("pattern %d: got %s, want %s", pattern, gotText, wantText)
		}
	}
}

// Entities whose steps have not been decoded count toward the time limit.
func TestChainLimitCountsLines(t *testing.T) {
	e := &entity{typ: &hostedType{appendTimeout: storeio.NewTimeout(time.Hour)}}
	message := mustDecode(t, mustEncode(t, visitNext(newChain(6))))
	ctx, cancel := e.chainContext(t.Context(), &message)
	defer cancel()

	if deadline, _ := ctx.Deadline(); time.Until(deadline).Round(time.Hour) != 5*time.Hour {
		t.Errorf("got %v, want an hour for each of the 5 remaining entities", time.Until(deadline))
	}
}

// Release 15 nodes: their codec has decoded lines.json, and encoded the result as release15.json.
func TestLinesWithRelease15(t *testing.T) {
	want := visitNext(visitNext(newChain(6)))
	got := mustEncode(t, visitNext(mustDecode(t, mustEncode(t, visitNext(newChain(6))))))
	if lines, err := os.ReadFile("testdata/transact/lines.json"); err != nil || !bytes.Equal(got, lines) {
		t.Errorf("got %s, want %s, %v", got, lines, err)
	}

	text, err := os.ReadFile("testdata/transact/release15.json")
	if err != nil {
		t.Fatal(err)
	}
	if got := mustDecode(t, text); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// No message causes a panic, and no ID is mistaken for a separator.
func FuzzTransactionLines(f *testing.F) {
	text, _ := joinMethod.EncodeRequest(visitNext(newChain(4)))
	f.Add(text, "\n")
	f.Add([]byte(`{"digest":""`+appendsStart+"{}"+stepsStart+"\n]}"), appendsStart)
	f.Add([]byte(`{"digest":""`+appendsStart), stepsStart)
	f.Fuzz(func(t *testing.T, text []byte, id string) {
		for range 10 {
			decoded, err := joinMethod.DecodeRequest(text)
			message := typed[transaction](decoded)
			if err != nil || len(message.Steps) < 2 {
				break
			}
			message.Steps = message.Steps[1:]
			text, _ = joinMethod.EncodeRequest(message)
		}

		want := visitNext(newChain(4))
		id = string([]rune(id)) // IDs are valid UTF-8
		want.CommandID, want.Appends[0].Stream.ID, want.Steps[len(want.Steps)-1].ID = id, id, id
		var got transaction
		err := json.Unmarshal(mustEncode(t, mustDecode(t, mustEncode(t, want))), &got)
		got.EarlierSize = 0
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}
