package diagnosis

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestRejectionDuringOutageIsNoOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Watch
		w.Overloaded("account", sharding.BottleneckStore)
		w.outage.seen(time.Now())
		<-time.After(time.Second)
		if got := w.overloads(t.Context(), time.Now()); len(got) > 0 {
			t.Errorf("got %+v, want no problem", got)
		}
		w.Overloaded("account", sharding.BottleneckStore)
		if got := w.overloads(t.Context(), time.Now()); len(got) != 1 {
			t.Errorf("after the outage: got %+v, want one problem", got)
		}
	})
}
