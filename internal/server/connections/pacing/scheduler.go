package pacing

import (
	"os"
	"runtime"
	"runtime/metrics"
)

// readRunQueue returns the number of goroutines that wait for a processor, and the number of processors.
func readRunQueue() (runnable, processors int) {
	s := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/gomaxprocs:threads"}}
	metrics.Read(s)
	return int(s[0].Value.Uint64()), int(s[1].Value.Uint64())
}

// awaitRound blocks for as long as a message from another node would wait for a processor. Gosched is only a fallback,
// because it overtakes the events that have not been polled yet.
func awaitRound() {
	if runtime.GOOS == "windows" || sendThroughPoller() != nil {
		runtime.Gosched()
	}
}

// sendThroughPoller writes a byte to a pipe, and waits until the network poller reports it.
func sendThroughPoller() error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close() //nolint:errcheck // the byte is not needed
	defer w.Close() //nolint:errcheck // as above

	raw, err := r.SyscallConn()
	if err != nil {
		return err
	}

	sent := false
	return raw.Read(func(uintptr) (done bool) {
		if sent {
			return true
		}
		sent = true
		_, err := w.Write([]byte{0})
		return err != nil
	})
}
