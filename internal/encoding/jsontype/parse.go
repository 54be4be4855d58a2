package jsontype

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
)

// decoder accepts the same input as encoding/json. Unlike a json.Decoder, it neither copies text nor allocates for each token.
type decoder struct {
	jsontext.Decoder

	text bytes.Buffer
	// path is the storage for the path of a checker.
	path [8]string
}

var decoders = sync.Pool{New: func() any { return new(decoder) }} //nolint:gochecknoglobals // a cache

func newDecoder(text []byte) *decoder {
	d, _ := decoders.Get().(*decoder)
	d.reset(text)
	return d
}

func (d *decoder) reset(text []byte) {
	d.text = *bytes.NewBuffer(text)
	d.Reset(&d.text, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// release lets newDecoder reuse d. Calling it is optional.
func (d *decoder) release() {
	d.reset(nil)
	decoders.Put(d)
}

// Parse decodes any JSON text as a json.Decoder does after UseNumber. It returns nil and false if the text is invalid.
func Parse(text []byte) (v any, ok bool) {
	d := newDecoder(text)
	defer d.release()
	v, err := d.parseValue()
	if err != nil {
		return nil, false
	}
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, false
	}
	return v, true
}

func (d *decoder) parseValue() (any, error) {
	token, err := d.ReadToken()
	switch token.Kind() { //nolint:exhaustive // the rest is null, or an error
	case 't', 'f':
		return token.Bool(), nil
	case '"':
		return token.String(), nil
	case '0':
		return json.Number(token.String()), nil
	case '[':
		list := []any{}
		for d.PeekKind() != ']' {
			element, err := d.parseValue()
			if err != nil {
				return nil, err
			}
			list = append(list, element)
		}
		_, err = d.ReadToken()
		return list, err
	case '{':
		return d.parseMembers()
	}
	return nil, err
}

func (d *decoder) parseMembers() (map[string]any, error) {
	members := map[string]any{}
	for {
		token, err := d.ReadToken()
		if err != nil || token.Kind() == '}' {
			return members, err
		}
		name := token.String() // the next read invalidates token
		if members[name], err = d.parseValue(); err != nil {
			return nil, err
		}
	}
}
