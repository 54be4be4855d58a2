package once_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Receivers store these IDs, so every later release must derive the same ones. The formats of jobs and
// routes are pinned in packages rerun and api.
func TestGoldenIDs(t *testing.T) {
	handler := once.Config{Caller: "order/7", ID: "key"}
	step := once.Config{Place: once.Retried, ID: once.ConditionalPrefix + "step"}
	for _, tt := range []struct {
		name string
		cfg  once.Config
		lane string
		want []string
	}{
		{"handler", handler, "", []string{"key/718b72c0a65edbd60e70b4c4", "key/f74d7dfe1236cc6b3cc4dacf"}},
		{"signal of a handler", handler, once.SignalLane, []string{"keep30d-¶key/e22cf9f5ab00db21af7a895b/signal", "keep30d-¶key/0ede9cba47faddc2136383b8/signal"}},
		{"unrelated context", handler, once.CarriedLane, []string{"keep30d-¶key/b56d9b5661af1eb2d96b1f7d", "keep30d-¶key/c5983d7eb7a61a3a18078f9d"}},
		{"step or reminder", step, "", []string{"keep30d-¶step/7738d7d267f84fc614d195a6", "keep30d-¶step/c8f35134ec9fd188a5d79079"}},
		{"signal of a step", step, once.SignalLane, []string{"keep30d-¶step/7738d7d267f84fc614d195a6/signal", "keep30d-¶step/c8f35134ec9fd188a5d79079/signal"}},
		{"handler of a step's command", once.Config{Caller: "order/7", ID: once.ConditionalPrefix + "step/1"}, "", []string{"keep30d-¶step/1/791689cc01d179bdea62ddcf", "keep30d-¶step/1/165c42ed3dffcd51e91d6890"}},
	} {
		v := once.New(tt.cfg)
		var got []string
		for range tt.want {
			_, _ = v.Send(t.Context(), once.Command{
				Naming: once.Naming{Lane: tt.lane}, To: once.Target{Type: "account", ID: "anna", Method: "pay", Shard: 3},
				Request: func() []byte { return []byte("10") },
				Deliver: func(id string, _ once.Aliases) once.Result {
					got = append(got, id)
					return once.Result{}
				},
			})
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}

	if got, want := once.New(handler).Key(t.Context()), "fd43052e7e97ff567f1abe11487c9e32"; got != want {
		t.Errorf("got the key %q, want %q", got, want)
	}
	if !strings.HasPrefix(once.ConditionalPrefix, journal.KeepPrefix) {
		t.Errorf("got the prefix %q, want one that starts with %q", once.ConditionalPrefix, journal.KeepPrefix)
	}
}
