//go:build linux && ecslab

package spike

import (
	"flag"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
)

var (
	rate = flag.Int("rate", 0, "normal load in requests per second; 0 selects a quarter of the capacity")
	shed = flag.Bool("shed", true, "enable load shedding")
	size = flag.String("size", "tiny", "size of the tasks in the ECS template")

	extraEnv = flag.String("env", "", "Go's variables that override or remove those of the template, as in 'GOMAXPROCS=32 GOGC='")
)

func TestMain(m *testing.M) { task.Main(m.Run) }

func TestSpike(t *testing.T) {
	c := startCluster(t)
	l := startLoad(c)

	for i, p := range l.run(l.normal*13/2, 20*time.Second) {
		if p.served < l.normal {
			t.Errorf("period %d of the spike: got %d requests per second, want at least %d", i+1, p.served, l.normal)
		}
	}

	l.wantRecovery(30 * time.Second)
	l.wantExactBalances()
	c.wantRunning(c.nodes...)
}

func TestStoreStall(t *testing.T) {
	c := startCluster(t)
	l := startLoad(c)

	check(t, c.store.Down(t.Context()))
	l.run(l.normal, 10*time.Second)
	check(t, c.store.Up(t.Context()))

	l.wantRecovery(15 * time.Second)
	l.wantExactBalances()
	c.wantRunning(c.nodes...)
}

func TestShutdownDuringSpike(t *testing.T) {
	c := startCluster(t)
	l := startLoad(c)
	l.run(l.normal*13/2, 10*time.Second)

	var stopping sync.WaitGroup
	stopping.Go(func() {
		if err := c.nodes[0].Stop(t.Context(), 2*time.Minute); err != nil || c.nodes[0].Err() != nil {
			t.Errorf("got %v and the exit status %v, want a clean shutdown", err, c.nodes[0].Err())
		}
	})
	l.run(l.normal*13/2, 10*time.Second)

	l.wantRecovery(45 * time.Second)
	stopping.Wait()
	l.wantExactBalances()
	c.wantRunning(c.nodes[1:]...)
}

// wantRecovery sends the normal load until two periods in a row have neither timeouts nor rejections. They must
// start within the limit.
func (l *load) wantRecovery(limit time.Duration) {
	isBad := func(p result) bool { return p.timeouts > 0 || p.rejections > 0 || p.served < l.normal*9/10 }
	results := l.run(l.normal, period)
	for elapsed := time.Duration(0); elapsed <= limit; elapsed += period {
		results = append(results[len(results)-1:], l.run(l.normal, period)...)
		if !slices.ContainsFunc(results, isBad) {
			l.t.Logf("recovered within %v", elapsed)
			return
		}
	}
	l.t.Errorf("requests still fail after %v", limit)
}
