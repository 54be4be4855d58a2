package persistence

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Entities share the array of appends, except with a retry of the same message, and with the last entity.
func TestAppendsAreSharedOnce(t *testing.T) {
	visit := func(message transaction, expected uint64) transaction {
		message.Steps = message.Steps[1:]
		message.addAppend(&journal.Append{Expected: expected})
		return message
	}
	var start transaction
	for i := range 4 {
		start.Steps = append(start.Steps, step{entityName: entityName{"account", strconv.Itoa(i)}})
	}

	first := visit(start, 1)
	second, retry := visit(first, 2), visit(first, 20)
	third := visit(second, 3)
	last := visit(third, 4)
	if &first.Appends[0] != &third.Appends[0] || &first.Appends[0] == &last.Appends[0] {
		t.Error("the appends must be copied at the last entity, and not before")
	}
	if second.Appends[1].Expected != 2 || retry.Appends[1].Expected != 20 {
		t.Errorf("got %d and %d, want each run's own append", second.Appends[1].Expected, retry.Appends[1].Expected)
	}
}

// Release 15 nodes: they encode and decode the messages with encoding/json.
func TestMessagesMatchEncodingJSON(t *testing.T) {
	name := entityName{"account", "<ä>"}
	command := &journal.Command{ID: "c", Hash: [16]byte{1}, Reply: []byte{}}
	request := transaction{
		Steps:    []step{{entityName: name, Method: "pay", Request: []byte("1"), Index: 1}, {entityName: name, Request: []byte{}}},
		Recorder: name,
		Receipt:  receipt{Replies: [][]byte{nil, {}, {1}}, Parts: []receiptPart{{entityName: name, Count: 1}}},
		Appends: []journal.Append{
			{Events: []journal.Event{{Payload: []byte("2")}, {}}, Command: command, Time: time.Unix(1, 2).UTC()},
			{Alias: &journal.Command{}, Snapshot: &journal.Snapshot{}, Expected: math.MaxUint64},
		},
		Rejection: &sharding.Refusal{},
	}
	reply := verdict{Committed: &receipt{}, Recorded: command, Fenced: &journal.FencedError{}, Conflict: &journal.ConflictError{}}
	checkMessage(t, request, joinMethod.EncodeRequest, joinMethod.DecodeRequest)
	checkMessage(t, reply, joinMethod.EncodeReply, joinMethod.DecodeReply)
}

func checkMessage[T any](t *testing.T, want T, encode func(any) ([]byte, error), decode func([]byte) (any, error)) {
	t.Helper()
	var received T
	text, err := encode(want)
	if err = errors.Join(err, json.Unmarshal(text, &received)); err != nil || !reflect.DeepEqual(received, want) {
		t.Errorf("encoding/json has decoded %s as %+v, %v; want %+v", text, received, err, want)
	}

	text, _ = json.Marshal(want)
	if got, err := decode(text); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v for %s, want %+v", got, err, text, want)
	}
}
