package dynamodb

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func FuzzOffset(f *testing.F) {
	for _, s := range []string{"", "1.2", "1", ".", "0.1", "-1.2", "18446744073709551616.1", "1.2.3"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		p, err := parseOffset(journal.Offset(s))
		if err != nil {
			return
		}
		if again, err := parseOffset(p.offset()); err != nil || again != p {
			t.Errorf("%q: got %+v %v, want %+v", s, again, err, p)
		}
	})
}

func FuzzURL(f *testing.F) {
	for _, s := range []string{"dynamodb://t?region=eu-central-1", "dynamodb://u:secret@t", "dynamodb://t?fence=x&tail=off", "://", "dynamodb://t?%zz"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if c, err := ParseURL(s); err == nil && (!strings.HasPrefix(strings.ToLower(s), Scheme) || (c.Table == "" && c.Validate() == nil)) {
			t.Errorf("%q: got %+v", s, c)
		}
	})
}

// FuzzItems decodes items with anything in the attributes that are numbers, bytes
// and text.
func FuzzItems(f *testing.F) {
	f.Add("1000000000", "3", []byte("\x01\x00"), "c")
	f.Add("", "-1", []byte(nil), "")
	f.Add("99999999999999999999999", "18446744073709551615", []byte("x"), "\xff")
	f.Fuzz(func(_ *testing.T, position, number string, data []byte, text string) {
		n := func(s string) types.AttributeValue { return &types.AttributeValueMemberN{Value: s} }
		m := attributes{attrSK: n(position)}
		for _, name := range []string{attrCount, attrGeneration, attrEpoch, attrActivation, attrForgotten, attrUnstripped, attrSnapAt, attrPrevious} {
			m[name] = n(number)
		}
		for _, name := range []string{attrPacked, attrReply, attrHash} {
			m[name] = &types.AttributeValueMemberB{Value: data}
		}
		m[attrCommand] = &types.AttributeValueMemberS{Value: text}
		_, _ = decodeHead(m)
		_, _ = decodeEvents(m)
		_, _ = decodeCommand(m)
		_, _ = decodePending(m)
	})
}
