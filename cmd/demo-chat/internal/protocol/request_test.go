package protocol

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestRequestsAreRead(t *testing.T) {
	for text, want := range map[string]Request{
		`{"type":"hello","token":"t"}`:                              {Type: Hello, Token: "t", Protocol: 1},
		`{"protocol":2,"token":"t","type":"hello"}`:                 {Type: Hello, Token: "t", Protocol: 2},
		` {"type":"join","room":"a"} `:                              {Type: Join, Room: "a", Protocol: 1},
		`{"type":"join","room":"a","after":0}`:                      {Type: Join, Room: "a", Resume: true, Protocol: 1},
		`{"type":"join","room":"a","after":9007199254740991}`:       {Type: Join, Room: "a", After: 1<<53 - 1, Resume: true, Protocol: 1},
		`{"type":"say","room":"a","id":"i","text":"\u00e4\n"}`:      {Type: Say, Room: "a", ID: "i", Text: "ä\n", Protocol: 1},
		`{"type":"history","room":"a","before":7,"limit":3}`:        {Type: History, Room: "a", Before: 7, Limit: 3, Protocol: 1},
		`{"type":"say","room":"a","id":"i","text":"a\ud83d"}`:       {Type: Say, Room: "a", ID: "i", Text: "a\ufffd", Protocol: 1, Half: `\ud83d`},
		`{"type":"typing","room":"a"}`:                              {Type: Typing, Room: "a", Protocol: 1},
		`{"type":"leave","room":"` + strings.Repeat("a", 99) + `"}`: {Type: Leave, Room: strings.Repeat("a", 99), Protocol: 1},
	} {
		if got, err := Decode([]byte(text)); err != nil || got != want {
			t.Errorf("%s: got %+v and %v, want %+v", text, got, err, want)
		}
	}
}

// FuzzDecode checks that every accepted message is one flat JSON object with known fields.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		`{"type":"hello","token":"t","protocol":1}`, `{"type":"join","room":"a","after":1}`, `{"type":"say","room":"a","id":"b","text":"c"}`,
		`{"type":"join","room":"a","room":"b"}`, `{"type":"join","room":{}}`, `{"type":"join"}{}`, `[]`, `{`, `{"type":"x"}`, "\xff", `{"type":"join","room":"\ud800"}`,
		`{"type":"join","room":"a","after":1e1}`, `{"type":"join","room":"a","after":9007199254740992}`, `null`, `{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":9}`,
	} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Decode(data)
		if err != nil {
			var m *MalformedError
			if (!errors.Is(err, ErrUTF8) && !errors.As(err, &m)) || err.Error() == "" {
				t.Fatalf("got %v, want one of the two errors", err)
			}
			return
		}

		if !utf8.Valid(data) || len(data) > MaxRequest {
			t.Fatalf("%q was taken", data)
		}
		var object map[string]any
		if err := json.Unmarshal(data, &object); err != nil {
			t.Fatalf("%q was taken for %+v, but it is not JSON: %v", data, r, err)
		}
		if object["type"] != r.Type || (r.Room != "" && object["room"] != r.Room) || r.After > 1<<53 || (r.Resume && r.Type != Join) {
			t.Fatalf("%q was taken for %+v", data, r)
		}
	})
}
