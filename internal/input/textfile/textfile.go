// Package textfile reads text files as people's editors and shells save them. All
// files that a person writes are read through it.
//
// Editors on Windows put a byte-order mark in front and end lines with CR LF, and
// PowerShell writes UTF-16. Both are undone here, so that no reader has to know.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

var (
	// ErrUTF16 is a file of UTF-16 without a byte-order mark, whose byte order is unknown.
	ErrUTF16 = errors.New("the file looks like UTF-16: save it as UTF-8")
	// ErrBinary is returned for a file that does not contain text.
	ErrBinary = errors.New("the file is not UTF-8 text: save it as UTF-8")
)

// Byte-order marks.
const (
	markUTF8         = "\xef\xbb\xbf"
	markLittleEndian = "\xff\xfe"
	markBigEndian    = "\xfe\xff"
)

// File returns the text of a file of at most limit bytes, see [Text]. The error names a
// certificate or a key in binary form as such.
func File(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read

	data, err := readAll(f, limit)
	if err == nil {
		if err := checkPEM(name, data); err != nil {
			return nil, err
		}
		data, err = Text(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// Read does the same for what is read from elsewhere.
func Read(r io.Reader, limit int64) ([]byte, error) {
	data, err := readAll(r, limit)
	if err != nil {
		return nil, err
	}
	return Text(data)
}

func readAll(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = fmt.Errorf("it is longer than %d bytes", limit)
	}
	return data, err
}

// Text returns the text of a file in UTF-8, without a byte-order mark and with lines
// that end in LF. Bytes that are not UTF-8 stay as they are: some files hold them in
// comments.
func Text(data []byte) ([]byte, error) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte(markUTF8)):
		data = data[len(markUTF8):]
	case bytes.HasPrefix(data, []byte(markLittleEndian)):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte(markBigEndian)):
		order = binary.BigEndian
	}

	if order != nil {
		data = fromUTF16(data[len(markLittleEndian):], order)
	}
	switch zeros := bytes.Count(data, []byte{0}); {
	case zeros == 0:
	case zeros >= len(data)/3: // every other byte of Latin letters
		return nil, ErrUTF16
	default:
		return nil, ErrBinary
	}

	if bytes.IndexByte(data, '\r') < 0 {
		return data, nil
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(data, []byte("\r"), []byte("\n")), nil
}

func fromUTF16(data []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, 0, len(data)/2)
	for ; len(data) >= 2; data = data[2:] {
		units = append(units, order.Uint16(data))
	}
	out := make([]byte, 0, len(units))
	for _, r := range utf16.Decode(units) {
		out = utf8.AppendRune(out, r)
	}
	return out
}

// Lines returns the lines of a text that hold something, by their number from 1:
// without space around them, and without those that are empty or begin with #.
func Lines(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		n := 0
		for line := range strings.Lines(string(text)) {
			n++
			line = strings.TrimSpace(line)
			if line != "" && !strings.HasPrefix(line, "#") && !yield(n, line) {
				return
			}
		}
	}
}
