package local

import (
	"slices"
	"strings"
	"testing"
)

func TestEnvironmentOmitsDeployment(t *testing.T) {
	want := strings.Fields("DATABASE_URL=x HOLDFAST_ROLES=x HOLDFAST_CLUSTER=x HOLDFAST_DATABASE=x")
	removed := strings.Fields("HOLDFAST_STORE=x HOLDFAST_JOURNAL=x HOLDFAST_DATA=x HOLDFAST_DISCOVERY=x HOLDFAST_CONTACT_POINTS=x " +
		"HOLDFAST_MANAGEMENT_TOKEN_FILE=x ECS_CONTAINER_METADATA_URI_V4=x KUBERNETES_SERVICE_HOST=x")
	if got := filterEnvironment(slices.Concat(removed, want)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReservedFlags(t *testing.T) {
	for args, want := range map[string]bool{"--store x": false, "-discovery=x": false, "--queue store --url x --store-name=x": true} {
		if err := checkArgs(strings.Fields(args)); (err == nil) != want {
			t.Errorf("%s: got %v, want acceptance %v", args, err, want)
		}
	}
}
