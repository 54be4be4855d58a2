package protocol_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

func TestPredecessor(t *testing.T) {
	for name, tt := range map[string]struct {
		lossy, store  bool
		current, want uint64
	}{
		"lossless":       {store: true, current: 9, want: 4},
		"lossy":          {lossy: true, store: true, current: 9},
		"no store":       {current: 9},
		"inherited mark": {store: true, current: 12},
	} {
		claim := protocol.Form{Next: generation.Row{Generation: 9}, Lossy: tt.lossy}
		marked := protocol.MarkPredecessor(table.Snapshot{Generation: 4}, claim, tt.store)
		if got := protocol.Predecessor(tt.current, marked.Settings); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
