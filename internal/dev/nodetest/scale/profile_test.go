//go:build scale

package scale

import (
	"bytes"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
)

// profiler starts and stops processor profiles from outside the bubble, because the profile's goroutine would
// keep virtual time from advancing.
type profiler struct {
	start chan struct{}
	stop  chan struct{}
	done  chan []byte
}

func newProfiler(t *testing.T) profiler {
	p := profiler{make(chan struct{}), make(chan struct{}), make(chan []byte)}
	t.Cleanup(func() { close(p.start) })
	go func() {
		for range p.start {
			var out bytes.Buffer
			if err := pprof.StartCPUProfile(&out); err != nil {
				t.Error(err)
			}
			p.done <- nil
			<-p.stop
			pprof.StopCPUProfile()
			p.done <- out.Bytes()
		}
	}()
	return p
}

// record returns the profile of f.
func (p profiler) record(f func()) []byte {
	p.start <- struct{}{}
	<-p.done
	f()
	p.stop <- struct{}{}
	return <-p.done
}

// secondsByLabel sums the samples of a processor profile by node. The simulation's own samples have the key "".
func secondsByLabel(data []byte) (map[string]float64, error) {
	p, err := profile.ParseData(data)
	if err != nil {
		return nil, err
	}

	seconds := map[string]float64{}
	for _, sample := range p.Sample {
		seconds[strings.Join(sample.Label["node"], "")] += float64(sample.Value[1]) / 1e9
	}
	return seconds, nil
}
