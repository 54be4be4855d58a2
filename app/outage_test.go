package app

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
)

// A program that has its own setting for Config.StoreLostAfter keeps it, and still gets the other optional flag.
func TestOwnStoreLostAfterFlagTakesPrecedence(t *testing.T) {
	var own struct {
		Seconds int `arg:"--store-lost-after"`
	}
	p := Program{Name: "shop", Config: holdfast.Config{Cluster: "shop"}, Flags: &own}
	if err := p.validate(p.commands()); err != nil {
		t.Fatal(err)
	}

	got, err := configured(t, p, "--store-lost-after=90 --shed-load")
	if err != nil || got.StoreLostAfter != 0 || got.HTTP.AdmitAll || own.Seconds != 90 {
		t.Errorf("got %v, %+v, %+v, %v; want the program's own flag set, and load shedding", got.StoreLostAfter, got.HTTP, own, err)
	}
}

func TestInvalidStoreLostAfter(t *testing.T) {
	const want = "(HOLDFAST_STORE_LOST_AFTER) must be"
	p := Program{Name: "shop", Config: holdfast.Config{Cluster: "shop", StoreLostAfter: time.Hour}}
	for _, value := range []string{"180", "0s", "1ms"} {
		if _, err := configured(t, p, "--store-lost-after="+value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the flag with %s: got %v, want an error", value, err)
		}
	}

	t.Setenv("HOLDFAST_STORE_LOST_AFTER", "180")
	if _, err := configured(t, p, ""); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the variable: got %v, want an error", err)
	}
}
