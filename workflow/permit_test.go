package workflow

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestOnlySlowFunctionIsReported(t *testing.T) {
	for took, want := range map[time.Duration]bool{slowAfter: false, idleAfter: true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			hosted := &hostedType{permits: make(chan struct{}, 1), log: slog.New(slog.NewTextHandler(&log, nil))}
			hosted.permits <- struct{}{}
			w := &Run{x: &execution{hosted: hosted, activation: &sharding.Activation{}}}
			w.markPermitHeld()

			time.Sleep(took)
			synctest.Wait()
			w.releaseOverdue() // like the timer of a Step that has just returned

			if got := strings.Contains(log.String(), "takes long"); got != want || len(hosted.permits) != 0 {
				t.Errorf("after %v: got warning=%v and %d permits in use, want %v and 0", took, got, len(hosted.permits), want)
			}
		})
	}
}
