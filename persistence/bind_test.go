package persistence_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
)

// Programs that bind their types themselves have only a Bell to share, and a wrapper may copy only the fields that it knows.
func TestOptionsWithOneBellShareServices(t *testing.T) {
	bell := persistence.NewBell()
	own := services.New()
	if got := (persistence.BindOptions{Bell: bell, Services: own}).WithDefaults().Services; got != own {
		t.Error("WithDefaults replaced the given services")
	}
	if got := (persistence.BindOptions{Bell: bell}).WithDefaults().Services; got != own {
		t.Error("options with only the node's Bell got other services")
	}
	first, second := persistence.BindOptions{}.WithDefaults(), persistence.BindOptions{}.WithDefaults()
	if first.Services == nil || first.Services == second.Services {
		t.Errorf("options without a Bell got the services %p and %p, want two different ones", first.Services, second.Services)
	}
}
