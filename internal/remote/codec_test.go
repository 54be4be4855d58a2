package remote

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/internal/wire/field"
	remotev1 "github.com/holdfast-go/holdfast/proto/remote/v1"
)

// samples returns frames with each field at its limits.
func samples() []frame {
	return []frame{
		{},
		{ask: 1, remaining: 1, service: "s", payload: []byte("p"), code: "c", text: "t"},
		{ask: 127, remaining: 128, service: strings.Repeat("s", 127), payload: bytes.Repeat([]byte("p"), 128)},
		{ask: 1<<64 - 1, remaining: 1<<64 - 1, service: strings.Repeat("s", 255), payload: bytes.Repeat([]byte("p"), 70000), code: "x", text: strings.Repeat("t", 5000)},
	}
}

func generated(f frame) *remotev1.Frame {
	return &remotev1.Frame{Ask: f.ask, RemainingMicros: f.remaining, Service: f.service, Payload: f.payload, Code: f.code, Text: f.text}
}

func (f *receivedFrame) frame() frame {
	return frame{ask: f.ask, remaining: f.remaining, service: string(f.service), payload: f.payload, code: string(f.code), text: string(f.text)}
}

func TestGeneratedCodeDecodesOurPackets(t *testing.T) {
	var pool bufferPool
	data, err := codec{}.Marshal(pool.encode(samples(), 300))
	if err != nil {
		t.Fatal(err)
	}

	got := new(remotev1.Packet)
	if err := proto.Unmarshal(data.Materialize(), got); err != nil {
		t.Fatal(err)
	}
	want := &remotev1.Packet{Handled: 300}
	for _, f := range samples() {
		want.Frames = append(want.Frames, generated(f))
	}
	if !proto.Equal(got, want) {
		t.Errorf("got another packet (%d frames, handled %d), want the %d frames that were written", len(got.GetFrames()), got.GetHandled(), len(want.GetFrames()))
	}
}

func TestCodecDecodesGeneratedPackets(t *testing.T) {
	packet := &remotev1.Packet{
		Hello: &remotev1.Hello{FromId: "a", Attempt: 3}, Welcome: &remotev1.Welcome{Id: "b", Refusal: "busy"}, Handled: 1 << 40,
	}
	for _, f := range samples() {
		packet.Frames = append(packet.Frames, generated(f))
	}

	data, err := proto.Marshal(packet)
	if err != nil {
		t.Fatal(err)
	}
	// Unknown fields of a newer version are skipped.
	data = append(data, 0xfa, 0x01, 3, 'n', 'e', 'w', 0xf5, 0x01, 1, 2, 3, 4)
	in := new(packetIn)
	if err := (codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, in); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(in.hello, packet.GetHello()) || !proto.Equal(in.welcome, packet.GetWelcome()) || in.handled != packet.GetHandled() {
		t.Errorf("got %v, %v, %d, want what was written", in.hello, in.welcome, in.handled)
	}
	if len(in.frames) != len(samples()) {
		t.Fatalf("got %d frames, want %d", len(in.frames), len(samples()))
	}

	for i, f := range samples() {
		if got := in.frames[i].frame(); !proto.Equal(generated(got), generated(f)) {
			t.Errorf("frame %d: got ask %d with %d bytes, want ask %d with %d", i, got.ask, len(got.payload), f.ask, len(f.payload))
		}
	}
}

func TestMalformedFrameFailsOnlyItsAsk(t *testing.T) {
	good := (&frame{ask: 7, service: "s"}).append(nil)
	broken := append((&frame{ask: 8}).append(nil), 0x1a, 100, 'x') // a service of 100 bytes, cut off
	packet := field.AppendBytes(field.AppendBytes(nil, packetFrames, broken), packetFrames, good)
	in := new(packetIn)
	if err := in.decode(packet); err != nil {
		t.Fatalf("got %v, want nil", err)
	}
	if len(in.frames) != 2 || in.frames[0].malformed == nil || in.frames[0].ask != 8 || in.frames[1].malformed != nil || in.frames[1].ask != 7 {
		t.Errorf("got %+v, want ask 8 malformed and ask 7 in order", in.frames)
	}
	if err := in.decode(field.AppendBytes(nil, packetFrames, []byte{0x1a, 100, 'x'})); err == nil {
		t.Error("a frame without a number: got nil, want an error for the whole packet")
	}
}

func TestLargePacketIsSentInParts(t *testing.T) {
	var pool bufferPool
	sent := frame{ask: 7, service: "s", payload: bytes.Repeat([]byte("0123456789"), 20_000)}
	out := parts{data: pool.encode([]frame{sent}, 0).data[0]}
	in := &packetIn{limit: 1 << 20}
	for n := uint64(1); out.busy(); n++ {
		data, err := codec{}.Marshal(out.next(n))
		if err != nil {
			t.Fatal(err)
		}
		if got := data.Len(); got > partBytes+100 {
			t.Errorf("part %d: got %d bytes, want about %d", n, got, partBytes)
		}

		generated := new(remotev1.Packet)
		if err := proto.Unmarshal(data.Materialize(), generated); err != nil || len(generated.GetPart()) == 0 || generated.GetHandled() != n {
			t.Errorf("part %d: generated code reads %d bytes, handled %d, %v, want a part", n, len(generated.GetPart()), generated.GetHandled(), err)
		}
		if err := in.decode(data.Materialize()); err != nil || in.handled != n {
			t.Fatalf("part %d: got handled %d, %v", n, in.handled, err)
		}
		if out.busy() && len(in.frames) > 0 {
			t.Fatalf("part %d: got a message before the last part", n)
		}
	}

	if len(in.frames) != 1 || !proto.Equal(generated(in.frames[0].frame()), generated(sent)) {
		t.Errorf("got %d messages, want the one that was sent", len(in.frames))
	}
}

func TestInconsistentPartsAreMalformed(t *testing.T) {
	part := func(size int, left uint64) []byte {
		return field.AppendUint(field.AppendBytes(nil, packetPart, make([]byte, size)), packetPartLeft, left)
	}
	for name, packets := range map[string][][]byte{
		"one is missing":              {part(10, 20), part(10, 0)},
		"one comes twice":             {part(10, 20), part(10, 10), part(10, 10)},
		"more than the bound":         {part(10, 991)},
		"more than there are numbers": {part(10, 1<<64-1)},
		"parts of a part":             {field.AppendBytes(nil, packetPart, part(10, 0))},
	} {
		t.Run(name, func(t *testing.T) {
			in := &packetIn{limit: 1000}
			var err error
			for _, p := range packets {
				err = in.decode(p)
			}
			if !errors.Is(err, errMalformed) {
				t.Errorf("got %v, want errMalformed", err)
			}
		})
	}
}

// FuzzPacket compares the packet decoder with the generated one.
func FuzzPacket(f *testing.F) {
	var pool bufferPool
	data, err := codec{}.Marshal(pool.encode(samples()[:3], 5))
	if err != nil {
		f.Fatal(err)
	}

	f.Add(data.Materialize())
	f.Add([]byte{})
	f.Add([]byte{0x1a, 0x02, 0x08, 0x80})
	f.Add([]byte{0x1a, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Add([]byte{0x0a, 0x03, 0x0a, 0x01, 0xff})
	f.Add([]byte{0x1b, 0x1c})
	f.Add([]byte{0x2a, 0x04, 0x1a, 0x02, 0x08, 0x05}) // a part that is whole
	f.Fuzz(func(t *testing.T, data []byte) {
		in := &packetIn{limit: 1 << 20}
		err := in.decode(bytes.Clone(data))
		want := new(remotev1.Packet)
		if proto.Unmarshal(data, want) != nil || err != nil || want.Part != nil {
			return // both need not refuse the same packets: UTF-8 is not checked here
		}
		if len(in.frames) != len(want.GetFrames()) {
			t.Fatalf("got %d frames, want %d", len(in.frames), len(want.GetFrames()))
		}

		for i := range in.frames {
			if in.frames[i].malformed != nil {
				t.Fatalf("frame %d: got malformed: %v, want what generated code reads", i, in.frames[i].malformed)
			}
			got, want := generated(in.frames[i].frame()), want.GetFrames()[i]
			want.ProtoReflect().SetUnknown(nil)
			if !proto.Equal(got, want) {
				t.Fatalf("frame %d: got %v, want %v", i, got, want)
			}
		}
	})
}

// FuzzHello sends random first bytes on a raw connection.
func FuzzHello(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0})
	f.Add([]byte{0, 0, 0, 3, 0x12, 1, 'x'})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{0, 0, 0x10, 0x01, 1})
	f.Fuzz(func(t *testing.T, data []byte) {
		body, err := readBlock(bytes.NewReader(data))
		if err != nil {
			return
		}
		if len(body) > maxHello {
			t.Fatalf("got %d bytes, want at most %d", len(body), maxHello)
		}
		h := new(remotev1.Hello)
		if proto.Unmarshal(body, h) != nil {
			return
		}
		e := &Endpoint{cfg: Config{Cluster: "c"}}
		if w := e.checkHello(h); len(w.GetText()) > 4*maxName+200 {
			t.Fatalf("got a text of %d bytes, want a bounded one", len(w.GetText()))
		}
	})
}
