package jsondiff_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
)

func TestMisfitMasksKeys(t *testing.T) {
	type member struct {
		Rank string `json:"rank"`
	}
	type team struct {
		Groups []map[string]map[string]*member `json:"groups"`
	}
	stored := []byte(`{"groups":[{"eve.a":{"eve@example.com":{"role":"admin"},"eve@example.org":{"role":"guest"}}}]}`)
	var v team
	if err := json.Unmarshal(stored, &v); err != nil {
		t.Fatal(err)
	}
	own, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}

	for prefix, err := range map[string]error{"groups.*.*.": jsondiff.Check(stored, v, json.Marshal), "*.*.*.": jsondiff.CheckTexts(stored, own)} {
		if err == nil || strings.Contains(err.Error(), "eve") || strings.Count(err.Error(), prefix) != 2 {
			t.Errorf("got %v, want one unknown and one new field in %s", err, prefix)
		}
	}
}
