package app

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
)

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
