package wire

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	shardingv1 "github.com/holdfast-go/holdfast/proto/sharding/v1"
)

// generated wants the generated code to read a message from b, and returns what it makes of
// that message.
func generated(t *testing.T, b []byte, want proto.Message) []byte {
	t.Helper()
	got := want.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(b, got); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	out, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestHandWrittenCallsReadLikeGeneratedOnes(t *testing.T) {
	h := CallHeader{Type: "account", Shard: 999, Generation: 3, Epoch: 1 << 40, Entity: "tenant-a/42", Method: "deposit", CommandID: "k", TraceParent: "00-parent-01", TraceState: "a=b", Delayed: true}
	payload := []byte(`{"Amount":100}`)
	got, err := DecodeShardRequest(generated(t, AppendCall(nil, &h, payload), &shardingv1.Request{
		Type: "account", Shard: 999, Generation: 3, Epoch: 1 << 40, Entity: "tenant-a/42",
		Method: "deposit", CommandId: "k", Payload: payload, TraceParent: "00-parent-01", TraceState: "a=b", Delayed: true,
	}))
	if err != nil {
		t.Fatal(err)
	}
	if string(got.Type) != h.Type || got.Shard != h.Shard || got.Generation != h.Generation || got.Epoch != h.Epoch ||
		string(got.Entity) != h.Entity || string(got.Method) != h.Method || string(got.CommandID) != h.CommandID || !bytes.Equal(got.Payload, payload) ||
		string(got.TraceParent) != h.TraceParent || string(got.TraceState) != h.TraceState || !got.Delayed {
		t.Errorf("got %+v, want %+v", got, h)
	}
}

// A decoder that does not know the claim, such as the previous release's, skips it.
func TestCallWithClaim(t *testing.T) {
	h := CallHeader{Type: "account", Entity: "a", Method: "deposit", Claim: "* #2"}
	b := AppendCall(nil, &h, []byte("payload"))
	if got, err := DecodeShardRequest(b); err != nil || string(got.Claim) != h.Claim {
		t.Errorf("got the claim %q and %v, want %q", got.Claim, err, h.Claim)
	}

	var q shardingv1.Request
	if err := proto.Unmarshal(b, &q); err != nil || string(q.GetPayload()) != "payload" {
		t.Errorf("the generated decoder got %v and %v", &q, err)
	}
	if len(q.ProtoReflect().GetUnknown()) == 0 {
		t.Errorf("sharding.proto uses the number %d for another field", requestClaim)
	}
}

func TestCallersTravelWithinABound(t *testing.T) {
	slowtest.Skip(t)
	var chain []byte
	for i := range 20_000 {
		chain = AppendCaller(chain, uint64(i), strings.Repeat("x", 100))
	}

	h := CallHeader{Type: "t", Entity: "e", Method: "m", Callers: chain}
	b := AppendCall(nil, &h, nil)
	if len(b) > maxCallers+CallSize(&CallHeader{}, nil) {
		t.Errorf("got %d bytes for 20,000 callers, want a bound", len(b))
	}

	var pb shardingv1.Request
	if err := proto.Unmarshal(b, &pb); err != nil {
		t.Fatal(err)
	}
	got, err := DecodeShardRequest(b)
	if err != nil {
		t.Fatal(err)
	}

	next, all := uint64(0), pb.GetCallers().GetCallers()
	for run := range Callers(got.Callers) {
		if run != all[next].GetRun() {
			t.Fatalf("got run %d at %d, want %d as the generated code reads it", run, next, all[next].GetRun())
		}
		next++
	}

	if int(next) != len(all) || next < 2000 || all[next-1].GetRun() != 19_999 {
		t.Errorf("got %d callers, want the last 2,000 and more of them, all %d", next, len(all))
	}
	want := &shardingv1.Callers{Callers: []*shardingv1.Callers_Caller{{Run: 7, Name: "user/anna"}, {Run: 1 << 63}}}
	if b, err = proto.Marshal(want); err != nil || !bytes.Equal(b, AppendCaller(AppendCaller(nil, 7, "user/anna"), 1<<63, "")) {
		t.Errorf("got %x, %v from the generated code, want what the hand-written one makes", b, err)
	}

	for run, name := range Callers(b) {
		if (run == 7 && name != "user/anna") || (run != 7 && name != "") {
			t.Errorf("got %q for run %d", name, run)
		}
	}
}

func TestOversizedTraceIsOmitted(t *testing.T) {
	h := CallHeader{Type: "t", Entity: "e", Method: "m", TraceParent: strings.Repeat("x", 65), TraceState: "a=b"}
	got, err := DecodeShardRequest(AppendCall(nil, &h, nil))
	if err != nil || len(got.TraceParent) > 0 || len(got.TraceState) > 0 {
		t.Errorf("sent: got %+v, %v, want a call without a trace", got, err)
	}
	b, err := proto.Marshal(&shardingv1.Request{Type: "t", Entity: "e", Method: "m", TraceParent: h.TraceParent, TraceState: strings.Repeat("x", 513)})
	if err != nil {
		t.Fatal(err)
	}
	if got, err = DecodeShardRequest(b); err != nil || len(got.TraceParent) > 0 || len(got.TraceState) > 0 {
		t.Errorf("received: got %+v, %v, want a call without a trace", got, err)
	}
}

func TestHandWrittenRepliesReadLikeGeneratedOnes(t *testing.T) {
	r := ShardReply{Status: ReplyRefused, Payload: []byte("p"), Code: "rejected", Text: "no: 3", Refusal: "no", Generation: 2, Index: 77, Elsewhere: true}
	got, err := DecodeShardReply(generated(t, AppendShardReply(nil, &r), &shardingv1.Reply{
		Status: shardingv1.Reply_REFUSED, Payload: r.Payload, Code: r.Code, Text: r.Text, Refusal: r.Refusal, Generation: 2, Index: 77, Elsewhere: true,
	}))
	if err != nil || got.Text != r.Text || got.Refusal != r.Refusal || got.Index != r.Index || got.Status != r.Status || !got.Elsewhere {
		t.Errorf("got %+v, %v, want %+v", got, err, r)
	}
}

func TestLongOrBrokenTextsAreCutToValidUTF8(t *testing.T) {
	r := ShardReply{Status: ReplyError, Text: strings.Repeat("é", 3000) + "\xff", Code: "x\xfe"}
	got, err := DecodeShardReply(AppendShardReply(nil, &r))
	if err != nil || len(got.Text) > maxText || !strings.HasPrefix(got.Text, "éé") {
		t.Errorf("got %d bytes and %v, want a text cut to %d bytes", len(got.Text), err, maxText)
	}
}

func TestRequestsOutOfBoundsAreRefusedByField(t *testing.T) {
	ok := CallHeader{Type: "t", Entity: "e", Method: "m"}
	for field, change := range map[string]func(*CallHeader){
		"type is empty":   func(h *CallHeader) { h.Type = "" },
		"type has":        func(h *CallHeader) { h.Type = strings.Repeat("x", 129) },
		"entity is empty": func(h *CallHeader) { h.Entity = "" },
		"entity has":      func(h *CallHeader) { h.Entity = strings.Repeat("x", 513) },
		"entity is not":   func(h *CallHeader) { h.Entity = "\xff" },
		"method is empty": func(h *CallHeader) { h.Method = "" },
		"command_id has":  func(h *CallHeader) { h.CommandID = strings.Repeat("x", 257) },
		"shard":           func(h *CallHeader) { h.Shard = 1 << 16 },
	} {
		h := ok
		change(&h)
		_, err := DecodeShardRequest(AppendCall(nil, &h, nil))
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want an error that mentions %q", err, field)
		}
	}

	if _, err := DecodeShardRequest([]byte{1 << 3, 99, 2<<3 | 2, 1, 'x'}); err == nil {
		t.Error("got an unknown kind accepted, want an error")
	}
}

func FuzzDecodeShardRequest(f *testing.F) {
	f.Add(AppendCall(nil, &CallHeader{Type: "account", Shard: 7, Generation: 1, Epoch: 2, Entity: "a", Method: "m", CommandID: "k", TraceParent: "00-p-01", TraceState: "s"}, []byte("x")))
	f.Add(AppendCall(nil, &CallHeader{Type: "account", Entity: "a", Method: "m", Callers: AppendCaller(AppendCaller(nil, 7, "user/anna"), 8, "")}, nil))
	f.Add(AppendShardRequest(nil, RequestBarrier, "account", 1, 2, 3))
	f.Add([]byte{0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := DecodeShardRequest(b)
		if err != nil {
			return
		}
		h := CallHeader{
			Type: string(r.Type), Shard: r.Shard, Generation: r.Generation, Epoch: r.Epoch,
			Entity: string(r.Entity), Method: string(r.Method), CommandID: string(r.CommandID),
			TraceParent: string(r.TraceParent), TraceState: string(r.TraceState), Callers: r.Callers,
		}
		for run, name := range Callers(r.Callers) {
			h.Callers = AppendCaller(h.Callers, run, name)
		}
		if r.Kind != RequestCall {
			return
		}

		again, err := DecodeShardRequest(AppendCall(nil, &h, r.Payload))
		if err != nil || !bytes.Equal(again.Payload, r.Payload) || again.Epoch != r.Epoch || !bytes.Equal(again.Entity, r.Entity) || !bytes.Equal(again.TraceParent, r.TraceParent) || !bytes.Equal(again.Callers, h.Callers) {
			t.Errorf("got %+v, %v after a round trip, want %+v", again, err, r)
		}
	})
}

func TestHandWrittenTransfersReadLikeGeneratedOnes(t *testing.T) {
	sum := [TransferSum]byte{1, 2, 3}
	entities := AppendTransferEntity(nil, "a", []byte("state of a"), sum)
	entities = AppendTransferEntity(entities, "b", nil, sum)
	r, err := DecodeShardRequest(AppendTransfer(nil, "account", 7, 1, 2, entities))
	if err != nil || r.Kind != RequestTransfer || r.Shard != 7 || r.Epoch != 2 {
		t.Fatalf("got %+v, %v, want the transfer", r, err)
	}
	got, err := DecodeTransfer(generated(t, r.Payload, &shardingv1.Transfer{Entities: []*shardingv1.Transfer_Entity{
		{Id: "a", State: []byte("state of a"), Sum: sum[:]}, {Id: "b", Sum: sum[:]},
	}}))
	if err != nil || len(got) != 2 || string(got[0].ID) != "a" || string(got[0].State) != "state of a" || !bytes.Equal(got[1].Sum, sum[:]) {
		t.Errorf("got %+v, %v, want both entities", got, err)
	}
	generated(t, []byte(TransferTenants), &shardingv1.Transfer{Tenants: true})
}

var testTimers = []Timer{
	{Name: "overdue", Method: "m", Left: -time.Second},
	{Name: "tick", Method: "poll", Request: []byte("{}"), Left: time.Second, Period: time.Minute, StartedBy: "first"},
}

func TestHandWrittenTimersReadLikeGeneratedOnes(t *testing.T) {
	var sum [TransferSum]byte
	want := &shardingv1.Transfer_Entity{Id: "a", Sum: sum[:], Timers: []*shardingv1.Transfer_Timer{
		{Name: "overdue", Method: "m", LeftNanos: -1e9},
		{Name: "tick", Method: "poll", Request: []byte("{}"), LeftNanos: 1e9, PeriodNanos: 60e9, StartedBy: "first"},
	}}
	b := AppendTransferEntity(nil, "a", nil, sum, testTimers...)
	b = generated(t, b, &shardingv1.Transfer{Entities: []*shardingv1.Transfer_Entity{want}})

	got, err := DecodeTransfer(b)
	clear(b) // timers must not refer to the message
	if err != nil || len(got) != 1 || !reflect.DeepEqual(got[0].Timers, testTimers) {
		t.Errorf("got %+v, %v, want the timers %+v", got, err, testTimers)
	}
}

func TestInvalidTimersAreRejected(t *testing.T) {
	for want, timers := range map[string][]Timer{
		"more than 32 timers": slices.Repeat(testTimers[:1], maxTimers+1),
		"timer has":           {{Name: strings.Repeat("x", maxName+1)}},
		"method is not":       {{Method: "\xff"}},
		"is negative":         {{Name: "t", Period: -1}},
		"no name":             {{Method: "m"}},
	} {
		_, err := DecodeTransfer(AppendTransferEntity(nil, "a", nil, [TransferSum]byte{}, timers...))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that mentions %q", err, want)
		}
	}
}

func FuzzDecodeTransfer(f *testing.F) {
	f.Add(AppendTransferEntity(nil, "a", []byte("x"), [TransferSum]byte{}, testTimers...))
	f.Add(AppendTransferEntity(AppendTransferEntity(nil, "a", []byte("x"), [TransferSum]byte{1}), "b", nil, [TransferSum]byte{}))
	f.Add([]byte{10, 255})
	f.Fuzz(func(t *testing.T, b []byte) {
		entities, err := DecodeTransfer(b)
		if err != nil {
			return
		}
		var out []byte
		for _, e := range entities {
			out = AppendTransferEntity(out, string(e.ID), e.State, [TransferSum]byte(e.Sum), e.Timers...)
		}

		again, err := DecodeTransfer(out)
		if err != nil || len(again) != len(entities) {
			t.Fatalf("got %d entities, %v after a round trip, want %d", len(again), err, len(entities))
		}
		for i, e := range again {
			if fmt.Sprintf("%+v", e) != fmt.Sprintf("%+v", entities[i]) { // an empty slice becomes nil
				t.Errorf("got %+v after a round trip, want %+v", e, entities[i])
			}
		}
	})
}

func FuzzDecodeShardReply(f *testing.F) {
	f.Add(AppendShardReply(nil, &ShardReply{Status: ReplyError, Code: "failed", Text: "boom"}))
	f.Add(AppendShardReply(nil, &ShardReply{Status: ReplyRefused, Generation: 1, Index: 9}))
	f.Add([]byte{0x38, 9}) // the status OK with an index
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := DecodeShardReply(b)
		if err != nil {
			return
		}
		want := r
		if r.Status == ReplyOK { // The encoder omits the fields that describe a failure.
			want = ShardReply{Status: ReplyOK, Payload: r.Payload, Sources: r.Sources}
		}
		got, err := DecodeShardReply(AppendShardReply(nil, &r))
		// The formatted values are compared because an empty slice becomes nil.
		if err != nil || fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
			t.Errorf("got %+v, %v after a round trip, want %+v", got, err, want)
		}
	})
}
