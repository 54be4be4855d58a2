package persistence

import (
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
)

// The method is part of a rejection's record, but not of the text that a retry receives.
func TestRecordedMethod(t *testing.T) {
	signature := entityName{Type: "till", ID: "a"}.signature()
	for _, tt := range []struct{ stored, text, method string }{
		{"too low", "too low", ""},
		{"too low" + methodPrefix + "pay", "too low", "pay"},
		{methodPrefix + "echo" + methodPrefix + "pay", methodPrefix + "echo", "pay"},
		{methodPrefix + "echo" + signature, methodPrefix + "echo" + signature, ""},
	} {
		record := encodeRefusal(recordRefusal, sharding.Refusal{Code: "short", Text: tt.stored})
		_, refusal, err := decodeRecord(record)
		if _, method := cutMethod(record); err != nil || refusal.Text != tt.text || string(method) != tt.method {
			t.Errorf("%q: got %v, %v and the method %q, want %q and %q", tt.stored, refusal, err, method, tt.text, tt.method)
		}
	}
}
