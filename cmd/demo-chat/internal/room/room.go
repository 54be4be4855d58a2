package room

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/internal/input/spelling"
	"github.com/holdfast-go/holdfast/sharding"
)

// Limits on input and on a room's memory use.
const (
	// MaxRoom is the maximum length of a room name in bytes.
	MaxRoom = 64
	// MaxName is the maximum length of a person's name in bytes.
	MaxName = 64
	// MaxText is the maximum length of a line's text in bytes.
	MaxText = 2000
	// MaxKey is the maximum length of a line's key in bytes.
	MaxKey = 64
	// WindowLines and WindowBytes limit the lines that a room keeps in memory.
	WindowLines = 100
	WindowBytes = 64 << 10
	// PaceLines is the number of lines that one person may post to a room within Pace.
	PaceLines = 30
	Pace      = 10 * time.Second
)

// A room's rejections. Their codes are part of the protocol.
var (
	ErrRoom = sharding.Reject("bad-room")
	ErrName = sharding.Reject("bad-name")
	ErrText = sharding.Reject("bad-text")
	ErrKey  = sharding.Reject("bad-key")
	// ErrPace is returned if a person posts more than PaceLines lines within Pace.
	ErrPace = sharding.Reject("too-fast")
)

// Line is a message in a room.
type Line struct {
	// ID is the line's position in the room's history, starting at 1.
	ID uint64 `json:"id"`
	// Name is the author's name.
	Name string `json:"name"`
	Text string `json:"text"`
	// Key is the client's idempotency key.
	Key string `json:"key"`
	// At is the time of posting in Unix milliseconds, according to the room's node.
	At int64 `json:"at"`
}

// Size returns the line's approximate memory use in bytes.
func (l Line) Size() int { return 80 + len(l.Name) + len(l.Text) + len(l.Key) }

// Said records a posted line. It is a room's only event.
type Said struct {
	Name string `json:"name"`
	Text string `json:"text"`
	Key  string `json:"key"`
	At   int64  `json:"at"`
}

// Say is the command that posts a line.
type Say struct {
	Name string `json:"name"`
	Text string `json:"text"`
	Key  string `json:"key"`
}

// Receipt is the reply to Say. It confirms that the line is stored durably.
type Receipt struct {
	ID uint64 `json:"id"`
	At int64  `json:"at"`
}

// Since is a query for the lines that follow a given ID.
type Since struct {
	After uint64 `json:"after"`
}

// Page is the reply to Since. It contains only lines that are in memory.
type Page struct {
	// Last is the id of the room's last line, 0 when it has none.
	Last uint64 `json:"last"`
	// First is the id of the first line in memory, Last+1 when there is none.
	First uint64 `json:"first"`
	Lines []Line `json:"lines"`
}

// Room is the state of a room. The zero value is a new one.
type Room struct {
	Last  uint64 `json:"last"`
	Lines []Line `json:"lines"`
	Bytes int    `json:"bytes"`
}

// Size implements sharding.Sized.
func (r *Room) Size() int { return r.Bytes }

// Apply returns the room after e.
func (r Room) Apply(e Said) Room {
	r.Last++
	l := Line{ID: r.Last, Name: e.Name, Text: e.Text, Key: e.Key, At: e.At}
	r.Lines = append(r.Lines, l)
	r.Bytes += l.Size()
	drop := 0
	for len(r.Lines)-drop > WindowLines || r.Bytes > WindowBytes {
		r.Bytes -= r.Lines[drop].Size()
		drop++
	}
	if drop > 0 && cap(r.Lines)-len(r.Lines) == 0 {
		r.Lines = append(make([]Line, 0, 2*WindowLines), r.Lines[drop:]...)
		return r
	}
	r.Lines = r.Lines[drop:]
	return r
}

// Say returns the event for s, or a rejection.
func (r Room) Say(s Say, now time.Time) ([]Said, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	at := now.UnixMilli()
	recent := 0
	for i := len(r.Lines) - 1; i >= 0 && r.Lines[i].At > at-Pace.Milliseconds(); i-- {
		if r.Lines[i].Name == s.Name {
			recent++
		}
	}

	if recent >= PaceLines {
		return nil, fmt.Errorf("%w: %d lines in %v, at most %d: wait, and send it with a new id", ErrPace, recent, Pace, PaceLines)
	}
	if n := len(r.Lines); n > 0 {
		at = max(at, r.Lines[n-1].At) // keep times monotonic, although the nodes' clocks may differ
	}
	return []Said{{Name: s.Name, Text: s.Text, Key: s.Key, At: at}}, nil
}

func (s Say) check() error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	if err := CheckText(s.Text); err != nil {
		return err
	}
	return CheckKey(s.Key)
}

// Receipt returns the receipt for the latest line.
func (r Room) Receipt() Receipt {
	if len(r.Lines) == 0 {
		return Receipt{}
	}
	l := r.Lines[len(r.Lines)-1]
	return Receipt{ID: l.ID, At: l.At}
}

// Since returns the lines in memory that follow the requested ID.
func (r Room) Since(q Since) (Page, error) {
	p := Page{Last: r.Last, First: r.Last + 1}
	if len(r.Lines) > 0 {
		p.First = r.Lines[0].ID
	}
	for i, l := range r.Lines {
		if l.ID > q.After {
			p.Lines = append([]Line(nil), r.Lines[i:]...) // a reply shares nothing with the state
			break
		}
	}
	return p, nil
}

// CheckRoom validates a room name. It must have 1 to MaxRoom characters from a-z, 0-9, dot, dash and
// underscore, and start with a letter or digit.
func CheckRoom(id string) error {
	ok := len(id) >= 1 && len(id) <= MaxRoom
	for i := 0; ok && i < len(id); i++ {
		c := id[i]
		ok = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (i > 0 && (c == '.' || c == '-' || c == '_'))
	}
	if !ok {
		return fmt.Errorf("%w: %.80q: a room is named by 1 to %d of a-z, 0-9, dot, dash and underscore, beginning with a letter or digit", ErrRoom, id, MaxRoom)
	}
	return nil
}

// CheckName validates a person's name. It must be 1 to MaxName bytes of visible text, without leading or
// trailing spaces.
func CheckName(name string) error {
	if len(name) < 1 || len(name) > MaxName || !utf8.ValidString(name) || strings.TrimSpace(name) != name {
		return fmt.Errorf("%w: %.80q: a name is 1 to %d bytes of text without spaces at its ends", ErrName, name, MaxName)
	}
	if r, found := spelling.Unseen(name); found {
		return fmt.Errorf("%w: %.80q contains the invisible character %U", ErrName, name, r)
	}
	return nil
}

// CheckText rejects text that is empty, is too long, or has control characters other than line breaks and
// tabs.
func CheckText(text string) error {
	switch {
	case len(text) > MaxText:
		return fmt.Errorf("%w: %d bytes: at most %d", ErrText, len(text), MaxText)
	case !utf8.ValidString(text), strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }):
		return fmt.Errorf("%w: it must be UTF-8 without control characters", ErrText)
	case strings.TrimSpace(text) == "":
		return fmt.Errorf("%w: it is empty", ErrText)
	}
	return nil
}

// CheckKey validates a line's key. It must be 1 to MaxKey printable ASCII characters without spaces.
func CheckKey(key string) error {
	ok := len(key) >= 1 && len(key) <= MaxKey
	for i := 0; ok && i < len(key); i++ {
		ok = key[i] > ' ' && key[i] < 0x7f
	}
	if !ok {
		return fmt.Errorf("%w: %.80q: an id is 1 to %d printable ASCII characters without spaces", ErrKey, key, MaxKey)
	}
	return nil
}
