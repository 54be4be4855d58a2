package holdfast_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
)

// Environment files neither expand variables nor parse lists.
func TestUnparsedSettingsAreRejected(t *testing.T) {
	const reference = "${HOLDFAST_MANAGEMENT_TOKEN}"
	for want, cfg := range map[string]holdfast.Config{
		"Secrets[0] is a reference": {Secrets: []string{reference}},
		"Tokens[0] is a reference":  {Management: holdfast.Management{Tokens: []string{reference}}},
		"quotes or brackets":        {Roles: []string{`["api"`, `"worker"]`}},
	} {
		cfg.Cluster = "shop"
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
