package admission_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
)

func TestSharesFavorSmallTenants(t *testing.T) {
	for _, tt := range []struct {
		name              string
		large, own, crowd int
		later             time.Duration
		want              bool
	}{
		{"small share", 100, 10, 0, 0, true},
		{"first call", 100, 0, 50, 0, true},
		{"similar shares", 100, 60, 0, 0, false},
		{"only tenant", 0, 100, 0, 0, false},
		{"flood from many small tenants", 100, 1, 10_000, 0, false},
		{"after the flood", 100, 0, 0, time.Hour, false},
	} {
		var s admission.Shares
		now := time.Unix(0, 0)
		for range tt.large {
			s.Add(now, "large")
		}
		for range tt.own {
			s.Add(now, "own")
		}
		for i := range tt.crowd {
			s.Add(now, fmt.Sprint(i))
		}
		if got := s.Favors(now.Add(tt.later), "own"); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
