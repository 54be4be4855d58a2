package api

import "encoding/binary"

// Parts of a frame's header; see RFC 6455, section 5.2.
const (
	opClose, opcodeBits = 0x8, 0x0f
	maskBit, maskSize   = 0x80, 4
	length16, length64  = 126, 127
	maxFrameHeader      = 14
)

// frameScanner finds a close frame in a client's data. Package websocket reports that frame only after all earlier
// messages have been handled. The scanner does not validate frames.
type frameScanner struct {
	header [maxFrameHeader]byte
	filled int    // bytes in header
	skip   uint64 // remaining bytes of the current payload
}

// scan processes the next data, and reports whether a close frame starts in it.
func (s *frameScanner) scan(data []byte) (closes bool) {
	for s.skip < uint64(len(data)) {
		next := data[s.skip]
		data, s.skip = data[s.skip+1:], 0
		closes = closes || (s.filled == 0 && next&opcodeBits == opClose)
		s.header[s.filled] = next
		s.filled++
		if size, payload := s.lengths(); s.filled == size {
			s.filled, s.skip = 0, payload
		}
	}
	s.skip -= uint64(len(data))
	return closes
}

// lengths returns the lengths of the current header and its payload. While the header is incomplete, size exceeds
// s.filled and payload is meaningless.
func (s *frameScanner) lengths() (size int, payload uint64) {
	size, payload = 2, uint64(s.header[1]&^maskBit)
	switch payload {
	case length16:
		size, payload = 4, uint64(binary.BigEndian.Uint16(s.header[2:]))
	case length64:
		size, payload = 10, binary.BigEndian.Uint64(s.header[2:])
	}
	if s.header[1]&maskBit != 0 {
		size += maskSize
	}
	return size, payload
}
