package protocol

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/internal/input/spelling"
)

const (
	// Version is the protocol version.
	Version = 1
	// MaxRequest is the maximum size of a client's message in bytes. It allows for the longest text with every
	// byte escaped.
	MaxRequest = 16 << 10
)

// Types of requests.
const (
	Hello     = "hello"
	Renew     = "renew"
	Join      = "join"
	Leave     = "leave"
	Say       = "say"
	Typing    = "typing"
	History   = "history"
	maxFields = 8
)

// Request is a message from a client.
type Request struct {
	Type string
	// Token is set for hello and renew.
	Token string
	// Protocol is set for hello. Defaults to Version.
	Protocol uint64
	// Room is set for all types except hello and renew.
	Room string
	// ID and Text are set for say.
	ID, Text string
	// After is the ID of the last line that a joining client has. Resume reports whether it was present.
	After  uint64
	Resume bool
	// Before and Limit are set for history.
	Before, Limit uint64
	// Half is an unpaired surrogate escape in the message, such as \ud83d, or "". A client can produce one by
	// truncating text in the middle of an emoji.
	Half string
}

// fieldsOf returns the fields of a request type. The required fields come first, and needed is their number.
func fieldsOf(kind string) (has []string, needed int) {
	switch kind {
	case Hello:
		return []string{"token", "protocol"}, 1
	case Renew:
		return []string{"token"}, 1
	case Join:
		return []string{"room", "after"}, 1
	case Leave, Typing:
		return []string{"room"}, 1
	case Say:
		return []string{"room", "id", "text"}, 3
	case History:
		return []string{"room", "before", "limit"}, 2
	}
	return nil, 0
}

// MalformedError describes a message that violates the protocol.
type MalformedError struct{ Text string }

// Error implements error.
func (e *MalformedError) Error() string { return e.Text }

func malformedError(format string, args ...any) error {
	return &MalformedError{fmt.Sprintf(format, args...)}
}

// ErrUTF8 is returned by Decode for a message that is not valid UTF-8.
var ErrUTF8 = errors.New("the message is not valid UTF-8")

// Decode parses a request. Any error is ErrUTF8 or a *MalformedError.
func Decode(data []byte) (Request, error) {
	if !utf8.Valid(data) {
		return Request{}, ErrUTF8
	}
	if len(data) > MaxRequest {
		return Request{}, malformedError("the message has %d bytes, at most %d are read", len(data), MaxRequest)
	}

	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if t, err := dec.Token(); err != nil || t != json.Delim('{') {
		return Request{}, malformedError("the message is not a JSON object")
	}

	// Read the object token by token, because json.Unmarshal would accept a repeated field.
	var r Request
	var given []string
	for dec.More() {
		name, err := readKey(dec)
		if err != nil {
			return Request{}, err
		}
		if slices.Contains(given, name) {
			return Request{}, malformedError("field %q is given twice", name)
		}
		given = append(given, name)
		if len(given) > maxFields {
			return Request{}, malformedError("the message has more than %d fields", maxFields)
		}

		value, err := dec.Token()
		if err != nil {
			return Request{}, malformedError("the message is not JSON")
		}
		if err := r.set(name, value); err != nil {
			return Request{}, err
		}
	}

	if t, err := dec.Token(); err != nil || t != json.Delim('}') {
		return Request{}, malformedError("the message is not JSON")
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return Request{}, malformedError("there is more after the JSON object")
	}
	r.Half = spelling.HalfCharacter(data)
	return r, r.checkFields(given)
}

func readKey(dec *json.Decoder) (string, error) {
	t, err := dec.Token()
	name, ok := t.(string)
	if err != nil || !ok {
		return "", malformedError("the message is not JSON")
	}
	return name, nil
}

// set assigns a value to the named field.
func (r *Request) set(name string, value json.Token) error {
	texts := map[string]*string{"type": &r.Type, "token": &r.Token, "room": &r.Room, "id": &r.ID, "text": &r.Text}
	numbers := map[string]*uint64{"protocol": &r.Protocol, "after": &r.After, "before": &r.Before, "limit": &r.Limit}
	if into := texts[name]; into != nil {
		s, ok := value.(string)
		if !ok {
			return malformedError("field %q must be a string", name)
		}
		*into = s
		return nil
	}

	into := numbers[name]
	if into == nil {
		return malformedError("field %.100q is not known%s", name, spelling.Suggestion(name, slices.Concat(slices.Sorted(maps.Keys(texts)), slices.Sorted(maps.Keys(numbers)))))
	}
	n, ok := value.(json.Number)
	if !ok {
		return malformedError("field %q must be a whole number", name)
	}

	v, err := strconv.ParseUint(n.String(), 10, 53) // the range of exact integers in JavaScript
	if err != nil {
		return malformedError("field %q must be a whole number from 0 to 2^53-1", name)
	}
	*into = v
	return nil
}

// checkFields checks the fields against the type.
func (r *Request) checkFields(given []string) error {
	has, needed := fieldsOf(r.Type)
	if needed == 0 {
		return malformedError("type %.100q is not known: use hello, renew, join, leave, say, typing or history", r.Type)
	}
	for _, name := range given {
		if name != "type" && !slices.Contains(has, name) {
			return malformedError("a message of type %s has no field %q", r.Type, name)
		}
	}

	for _, name := range has[:needed] {
		if !slices.Contains(given, name) {
			return malformedError("a message of type %s needs field %q", r.Type, name)
		}
	}

	r.Resume = slices.Contains(given, "after")
	if !slices.Contains(given, "protocol") {
		r.Protocol = Version
	}
	return nil
}
