package remote_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/remote"
)

func TestDefaultHost(t *testing.T) {
	machine := remote.DefaultHost("")
	for bound, want := range map[string]string{
		"127.0.0.1": "127.0.0.1", "localhost": "127.0.0.1", "192.0.2.7": "192.0.2.7", "::1": "::1", "0.0.0.0": machine, "::": machine,
	} {
		if got := remote.DefaultHost(bound); got != want {
			t.Errorf("listening on %s: got %s, want %s", bound, got, want)
		}
	}
}
