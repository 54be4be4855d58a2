package archive

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Format is the version of archives that this program writes and reads.
const Format = 1

// maxLine is more than the length of a line with the largest snapshot, in base64.
const maxLine = 16 << 20

// maxCommas limits the values of a line, which need much more memory than their text. An exported batch has half as many
// even if the types of its events consist of commas.
const maxCommas = 1 << 18

// line is one line of an archive. Exactly one field is set.
type line struct {
	Header *Header `json:"header,omitempty"`
	Batch  *batch  `json:"batch,omitempty"`
	Footer *Footer `json:"footer,omitempty"`
}

// Header is the first line.
type Header struct {
	Format   int       `json:"format"`
	Time     time.Time `json:"time"`
	Clusters []Cluster `json:"clusters"`
}

// Cluster is a claim row.
type Cluster struct {
	Name       string   `json:"name"`
	Generation uint64   `json:"generation"`
	Owner      string   `json:"owner"`
	Voters     []string `json:"voters,omitempty"`
}

// Counts of the data that was copied or found.
type Counts struct {
	Streams   uint64 `json:"streams"`
	Events    uint64 `json:"events"`
	Commands  uint64 `json:"commands"`
	Snapshots uint64 `json:"snapshots"`
}

// String returns the counts as text.
func (c Counts) String() string {
	return fmt.Sprintf("%d streams, %d events, %d command records, %d snapshots", c.Streams, c.Events, c.Commands, c.Snapshots)
}

func (c *Counts) addCounts(d Counts) {
	c.Streams += d.Streams
	c.Events += d.Events
	c.Commands += d.Commands
	c.Snapshots += d.Snapshots
}

// Footer is the last line.
type Footer struct {
	Counts
	Batches uint64 `json:"batches"`
	// SHA256 of all earlier lines, with their line feeds, in hexadecimal.
	SHA256 string `json:"sha256"`
}

// batch is a part of a stream that was written at one time.
type batch struct {
	Type string `json:"type"`
	ID   string `json:"id"`
	// Forgotten is the last forgotten event of the stream. Only the first batch has it.
	Forgotten uint64 `json:"forgotten,omitempty"`
	// After is the number of the previous event.
	After uint64 `json:"after"`
	// Time and Token of the events. The command has the same time.
	Time     time.Time  `json:"time,omitzero"`
	Token    *[3]uint64 `json:"token,omitempty"`
	Events   []event    `json:"events,omitempty"`
	Command  *command   `json:"command,omitempty"`
	Snapshot *snapshot  `json:"snapshot,omitempty"`
}

type event struct {
	Type    string `json:"type"`
	Version uint16 `json:"version"`
	Payload []byte `json:"payload"`
}

type command struct {
	ID    string `json:"id"`
	Hash  []byte `json:"hash"`
	Reply []byte `json:"reply"`
}

type snapshot struct {
	Seq     uint64 `json:"seq"`
	Payload []byte `json:"payload"`
}

func (b *batch) stream() journal.Stream {
	return journal.Stream{Shard: journal.Shard{Type: b.Type}, ID: b.ID}
}

// size is the approximate size of the contents in bytes.
func (b *batch) size() int {
	n := 0
	for i := range b.Events {
		n += len(b.Events[i].Payload)
	}
	if b.Command != nil {
		n += len(b.Command.Reply)
	}
	return n
}

// writer writes lines and computes their hash.
type writer struct {
	out    *bufio.Writer
	sum    hash.Hash
	footer Footer
}

func newWriter(w io.Writer) *writer {
	return &writer{out: bufio.NewWriterSize(w, 1<<16), sum: sha256.New()}
}

func (w *writer) write(l line) error {
	text, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	text = append(text, '\n')
	_, _ = w.sum.Write(text) // never fails
	if _, err := w.out.Write(text); err != nil {
		return fmt.Errorf("archive: writing it: %w", err)
	}
	return nil
}

func (w *writer) writeBatch(b *batch) error {
	w.footer.Batches++
	return w.write(line{Batch: b})
}

func (w *writer) finish() error {
	w.footer.SHA256 = hex.EncodeToString(w.sum.Sum(nil))
	if err := w.write(line{Footer: &w.footer}); err != nil {
		return err
	}
	if err := w.out.Flush(); err != nil {
		return fmt.Errorf("archive: writing it: %w", err)
	}
	return nil
}

// reader reads lines, and checks their order and hash.
type reader struct {
	in   *bufio.Reader
	sum  hash.Hash
	line int
}

// newReader also reads an archive that was saved by a shell or an editor on Windows: in UTF-16, with a
// byte-order mark, or with lines that end in CR LF.
func newReader(r io.Reader) *reader {
	utf8 := transform.NewReader(r, unicode.BOMOverride(transform.Nop))
	return &reader{in: bufio.NewReaderSize(utf8, 1<<16), sum: sha256.New()}
}

func (r *reader) malformedError(format string, args ...any) error {
	return fmt.Errorf("%w: line %d: %w", ErrMalformed, r.line, fmt.Errorf(format, args...))
}

// readHeader reads the first line.
func (r *reader) readHeader() (*Header, error) {
	l, err := r.next()
	if err != nil {
		return nil, err
	}
	switch {
	case l.Header == nil:
		return nil, r.malformedError("it is not a header: is that an archive of a journal?")
	case l.Header.Format != Format:
		return nil, r.malformedError("format %d is not %d, which this program knows: use the program that wrote it", l.Header.Format, Format)
	}
	return l.Header, nil
}

// next reads a line. After a footer it checks that the archive ends.
func (r *reader) next() (line, error) {
	r.line++
	var l line
	text, err := r.readRawLine()
	if err != nil {
		return l, err
	}

	if bytes.Count(text, []byte{','}) > maxCommas {
		return l, r.malformedError("it has too many values: a batch should have at most %d events", journal.MaxEvents)
	}

	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&l); err != nil {
		return l, r.malformedError("%.300w", err) // it may quote a whole field
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return l, r.malformedError("there is more than one value")
	}

	kinds := 0
	for _, is := range []bool{l.Header != nil, l.Batch != nil, l.Footer != nil} {
		if is {
			kinds++
		}
	}
	if kinds != 1 || (l.Header != nil) != (r.line == 1) {
		return l, r.malformedError("a header, a batch or a footer was expected")
	}

	if l.Footer == nil {
		_, _ = r.sum.Write(text) // never fails
		return l, nil
	}

	if got := hex.EncodeToString(r.sum.Sum(nil)); got != l.Footer.SHA256 {
		return l, r.malformedError("the lines have SHA-256 %s, the footer says %.64q: the archive was changed", got, l.Footer.SHA256)
	}

	for { // editors add empty lines
		switch b, err := r.in.ReadByte(); {
		case errors.Is(err, io.EOF):
			return l, nil
		case err != nil || !strings.ContainsRune(" \t\r\n", rune(b)):
			return l, r.malformedError("something follows the footer")
		}
	}
}

// readRawLine reads a line, and returns it with LF at the end, however it was saved.
func (r *reader) readRawLine() ([]byte, error) {
	var text []byte
	for {
		part, err := r.in.ReadSlice('\n')
		text = append(text, part...)
		switch {
		case len(text) > maxLine:
			return nil, r.malformedError("it is longer than %d bytes", maxLine)
		case err == nil && len(bytes.TrimSpace(text)) == 0: // editors and people add empty lines
			text = text[:0]
			r.line++
		case err == nil:
			return append(bytes.TrimRight(text, "\r\n"), '\n'), nil
		case errors.Is(err, io.EOF) && json.Valid(text): // some editors drop the last LF
			return append(text, '\n'), nil
		case errors.Is(err, io.EOF):
			return nil, r.malformedError("the archive ends without its footer: it was cut short")
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, fmt.Errorf("archive: reading it: %w", err)
		}
	}
}
