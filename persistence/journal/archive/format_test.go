package archive_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// A large malformed line costs little memory, and the error does not repeat it.
func TestLargeMalformedLine(t *testing.T) {
	const header = `{"header":{"format":1,"time":"2026-01-01T00:00:00Z","clusters":[]}}` + "\n"
	long := strings.Repeat("x", 1<<20)
	for want, line := range map[string]string{
		"too many values": `{"batch":{"events":[{}` + strings.Repeat(",{}", 1<<20/3) + `]}}`,
		"unknown field":   `{"` + long + `":1}`,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := archive.Import(t.Context(), strings.NewReader(header+line+"\n"), memory.New(), archive.Options{})
		runtime.ReadMemStats(&after)

		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 1000 {
			t.Errorf("got %.2000v, want a short error with %q", err, want)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 30<<20 {
			t.Errorf("%s: a line of 1 MiB has allocated %d MiB", want, used>>20)
		}
	}
}
