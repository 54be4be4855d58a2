package field

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// FuzzNext compares with protowire, which reads slower.
func FuzzNext(f *testing.F) {
	f.Add(AppendBytes(AppendUint(nil, 1<<3|Uint, 300), 15<<3|Bytes, "text"))
	f.Add(AppendBytes(nil, 2<<3|Bytes, make([]byte, 200)))
	f.Add(AppendLen(nil, 2<<3|Bytes, 200))
	f.Add(protowire.AppendFixed64(protowire.AppendTag(nil, 3, protowire.Fixed64Type), 7))
	f.Add(protowire.AppendVarint(protowire.AppendTag(nil, 16, protowire.VarintType), 7))
	f.Add([]byte{0x88, 0, 1})          // a long tag of number 1
	f.Add([]byte{0x08, 0x81, 0})       // a long 1
	f.Add([]byte{0x07, 0})             // number 0
	f.Add([]byte{0x0b, 0x08, 1, 0x0c}) // a group
	f.Add([]byte{0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		got, v, p, n, err := Next(b)
		number, kind, want := protowire.ConsumeField(b)
		if want < 0 {
			if err == nil || err.Error() != protowire.ParseError(want).Error() {
				t.Errorf("%x: got %v, want %v", b, err, protowire.ParseError(want))
			}
			return
		}
		if err != nil || n != want {
			t.Fatalf("%x: got %d bytes, %v, want %d", b, n, err, want)
		}
		if tag := protowire.EncodeTag(number, kind); (number < 16 && uint64(got) != tag) || (number > 15 && got != 0) {
			t.Errorf("%x: got tag %d, want %d", b, got, tag)
		}

		_, _, at := protowire.ConsumeTag(b)
		switch kind {
		case protowire.VarintType:
			if want, _ := protowire.ConsumeVarint(b[at:]); v != want {
				t.Errorf("%x: got %d, want %d", b, v, want)
			}
		case protowire.BytesType:
			if want, _ := protowire.ConsumeBytes(b[at:]); !bytes.Equal(p, want) || cap(p) != len(p) {
				t.Errorf("%x: got %x, want %x", b, p, want)
			}
		default:
			if v != 0 || p != nil {
				t.Errorf("%x: got the values %d and %x of an unknown kind", b, v, p)
			}
		}
	})
}

func TestFieldsAreWrittenAsProtowireDoes(t *testing.T) {
	for _, v := range []uint64{0, 1, 127, 128, 1 << 40, 1<<64 - 1} {
		var want []byte
		if v != 0 {
			want = protowire.AppendVarint(protowire.AppendTag(nil, 3, protowire.VarintType), v)
		}
		if got := AppendUint(nil, 3<<3|Uint, v); !bytes.Equal(got, want) || SizeUint(v) != len(want) {
			t.Errorf("%d: got %x with size %d, want %x", v, got, SizeUint(v), want)
		}
	}

	for _, n := range []int{0, 1, 127, 128, 20_000} {
		var want []byte
		if n != 0 {
			want = protowire.AppendBytes(protowire.AppendTag(nil, 15, protowire.BytesType), make([]byte, n))
		}
		if got := AppendBytes(nil, 15<<3|Bytes, make([]byte, n)); !bytes.Equal(got, want) || SizeBytes(n) != len(want) {
			t.Errorf("%d bytes: got %d with size %d, want %d", n, len(got), SizeBytes(n), len(want))
		}
	}
}
