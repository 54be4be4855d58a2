package skew_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/skew"
)

// The keys in Raw are absent from Value, as if an unmarshaling method had dropped or normalized them.
func TestCheckOmitsDroppedKeys(t *testing.T) {
	q := skew.Request{
		Raw:    []byte(`{"To":{"anna.smith":1},"Subject":"News"}`),
		Value:  struct{ To map[string]int }{map[string]int{}},
		Encode: json.Marshal,
	}
	if err := q.Check(""); err == nil || !strings.Contains(err.Error(), "Subject") || strings.Contains(err.Error(), "smith") {
		t.Errorf("got %v, want an error about Subject without the map's key", err)
	}
}
