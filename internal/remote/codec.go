package remote

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/internal/wire/field"
	remotev1 "github.com/holdfast-go/holdfast/proto/remote/v1"
)

// Lane packets are encoded and decoded manually, because generated code would copy
// each payload and allocate for each frame. The format is defined in
// proto/remote/v1, and a test compares the two.

const (
	packetHello    = 1<<3 | field.Bytes
	packetWelcome  = 2<<3 | field.Bytes
	packetFrames   = 3<<3 | field.Bytes
	packetHandled  = 4<<3 | field.Uint
	packetPart     = 5<<3 | field.Bytes
	packetPartLeft = 6<<3 | field.Uint

	frameAsk       = 1<<3 | field.Uint
	frameRemaining = 2<<3 | field.Uint
	frameService   = 3<<3 | field.Bytes
	framePayload   = 4<<3 | field.Bytes
	frameCode      = 5<<3 | field.Bytes
	frameText      = 6<<3 | field.Bytes
)

// frame is a message or a reply to be sent.
type frame struct {
	ask       uint64
	remaining uint64 // microseconds
	service   string
	payload   []byte
	code      string
	text      string
}

// receivedFrame is a received frame. Its fields point into the packet's buffer.
type receivedFrame struct {
	ask       uint64
	remaining uint64
	service   []byte
	payload   []byte
	code      []byte
	text      []byte
	malformed error
}

// packetOut is an encoded packet.
type packetOut struct{ data mem.BufferSlice }

// packetIn is a decoded packet. It can be reused for the next one.
type packetIn struct {
	hello   *remotev1.Hello
	welcome *remotev1.Welcome
	frames  []receivedFrame
	asks    int // frames that want a reply
	handled uint64
	// at is when the packet came.
	at time.Time
	// malformed is the decoding error, if any.
	malformed error

	// joined has the parts of a large packet so far. Its frames are decoded after the last part.
	joined joiner
	limit  int // size of the largest packet
}

// codec lets gRPC carry packets.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(v any) (mem.BufferSlice, error) {
	p, ok := v.(*packetOut)
	if !ok {
		return nil, fmt.Errorf("remote: cannot send a %T on a lane", v)
	}
	return p.data, nil
}

func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	p, ok := v.(*packetIn)
	if !ok {
		return fmt.Errorf("remote: cannot receive a %T on a lane", v)
	}
	// Materialize copies, because the buffers go back to gRPC's pool while payloads
	// belong to handlers. The error is kept instead of returned, because gRPC would end
	// the stream with a status of its own choice.
	p.at = time.Now()
	p.malformed = p.decode(data.Materialize())
	return nil
}

// receive reads the next packet of a stream.
func (p *packetIn) receive(s interface{ RecvMsg(m any) error }) error {
	if err := s.RecvMsg(p); err != nil {
		return err
	}
	return p.malformed
}

// bufferPool reuses the buffers of packets.
type bufferPool struct{ pool sync.Pool }

// Get implements [mem.BufferPool].
func (b *bufferPool) Get(length int) *[]byte {
	if buf, ok := b.pool.Get().(*[]byte); ok {
		if cap(*buf) >= length {
			*buf = (*buf)[:length]
			return buf
		}
	}
	buf := make([]byte, length, max(length, 4<<10))
	return &buf
}

// Put implements [mem.BufferPool].
func (b *bufferPool) Put(buf *[]byte) {
	if cap(*buf) <= maxPooled {
		b.pool.Put(buf)
	}
}

// maxPooled is the size of the largest buffer that is reused.
const maxPooled = 1 << 20

// encode returns a packet with the given frames, in a buffer from the pool.
func (b *bufferPool) encode(frames []frame, handled uint64) *packetOut {
	size := field.SizeUint(handled)
	for i := range frames {
		size += frames[i].sizeInPacket()
	}
	buf := b.Get(size)
	out := (*buf)[:0]
	for i := range frames {
		out = frames[i].appendToPacket(out)
	}
	out = field.AppendUint(out, packetHandled, handled)
	*buf = out
	return &packetOut{data: mem.BufferSlice{mem.NewBuffer(buf, b)}}
}

// encodeControl returns a packet that contains only a hello or a welcome.
func encodeControl(p *remotev1.Packet) (*packetOut, error) {
	data, err := proto.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("remote: encode handshake: %w", err)
	}
	return &packetOut{data: mem.BufferSlice{mem.SliceBuffer(data)}}, nil
}

func (f *frame) sizeInPacket() int { return field.SizeBytes(f.size()) }

func (f *frame) appendToPacket(out []byte) []byte {
	return f.append(field.AppendLen(out, packetFrames, f.size()))
}

func (f *frame) size() int {
	return field.SizeUint(f.ask) + field.SizeUint(f.remaining) + field.SizeBytes(len(f.service)) + field.SizeBytes(len(f.payload)) +
		field.SizeBytes(len(f.code)) + field.SizeBytes(len(f.text))
}

func (f *frame) append(out []byte) []byte {
	out = field.AppendUint(out, frameAsk, f.ask)
	out = field.AppendUint(out, frameRemaining, f.remaining)
	out = field.AppendBytes(out, frameService, f.service)
	out = field.AppendBytes(out, framePayload, f.payload)
	out = field.AppendBytes(out, frameCode, f.code)
	return field.AppendBytes(out, frameText, f.text)
}

// decode decodes a packet. Its frames point into b, or into the parts that it completes.
func (p *packetIn) decode(b []byte) error {
	clear(p.frames)
	p.hello, p.welcome, p.handled, p.frames, p.asks = nil, nil, 0, p.frames[:0], 0
	part, left, err := p.decodeFields(b)
	if err != nil || part == nil {
		return err
	}
	whole, err := p.joined.add(part, left, p.limit)
	if err != nil || whole == nil {
		return err
	}
	part, _, err = p.decodeFields(whole)
	if part != nil {
		return fmt.Errorf("%w: a part has parts", errMalformed)
	}
	return err
}

// decodeFields decodes a packet's fields, except for a part, which it returns
// undecoded.
func (p *packetIn) decodeFields(b []byte) (part []byte, left uint64, err error) {
	for len(b) > 0 {
		tag, v, value, n, err := field.Next(b)
		if err != nil {
			return nil, 0, fmt.Errorf("%w: %w", errMalformed, err)
		}
		b = b[n:]
		switch tag {
		case packetHello:
			p.hello = new(remotev1.Hello)
			err = proto.Unmarshal(value, p.hello)
		case packetWelcome:
			p.welcome = new(remotev1.Welcome)
			err = proto.Unmarshal(value, p.welcome)
		case packetFrames:
			p.frames = append(p.frames, receivedFrame{})
			f := &p.frames[len(p.frames)-1]
			f.malformed = f.decode(value)
			if f.malformed != nil && f.ask == 0 {
				err = f.malformed // without the ask's number, only the whole lane can fail
			}
			if f.ask != 0 {
				p.asks++
			}
		case packetHandled:
			p.handled = v
		case packetPart:
			part = value
		case packetPartLeft:
			left = v
		}
		if err != nil {
			return nil, 0, err
		}
	}
	return part, left, nil
}

func (f *receivedFrame) decode(b []byte) error {
	for len(b) > 0 {
		tag, v, value, n, err := field.Next(b)
		if err != nil {
			return fmt.Errorf("%w: %w", errMalformed, err)
		}
		b = b[n:]
		switch tag {
		case frameAsk:
			f.ask = v
		case frameRemaining:
			f.remaining = v
		case frameService:
			f.service = value
		case framePayload:
			f.payload = value
		case frameCode:
			f.code = value
		case frameText:
			f.text = value
		}
	}
	return nil
}

var errMalformed = errors.New("remote: malformed packet")

// remainingMicros returns the time left until the deadline in wire format: at least one
// microsecond for an ask.
func remainingMicros(deadline, now time.Time) uint64 {
	return uint64(max(1, deadline.Sub(now).Microseconds()))
}
