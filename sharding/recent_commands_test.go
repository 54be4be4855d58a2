package sharding

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// An idle entity keeps only its latest IDs, and knows that it has forgotten the others.
func TestIdleEntityForgetsOlderCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := plain[int]{recent: &recentCommands{outcomes: map[string]outcome{}}}
		retry := &Call{Method: &MethodDef{}, firstSent: time.Now()}
		const commands = 1000
		for i := range commands {
			p.recent.add(strconv.Itoa(i), outcome{err: errReplyForgotten})
			time.Sleep(10 * time.Millisecond)
		}
		known := func() (n int) {
			for i := range commands {
				if _, ok := p.recent.find(strconv.Itoa(i)); ok {
					n++
				}
			}
			return n
		}

		if got := known(); got != commands || p.mayHaveForgotten(retry) {
			t.Errorf("got %d IDs after the burst, want %d", got, commands)
		}
		time.Sleep(2 * olderFor)
		if got, want := known(), len(p.recent.order); got != want || !p.mayHaveForgotten(retry) {
			t.Errorf("got %d IDs, and mayHaveForgotten %t; want %d and true", got, p.mayHaveForgotten(retry), want)
		}
	})
}
