//go:build linux

package lab

import (
	"encoding/json"
	"io"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
)

// event is a line of the timeline.
type event struct {
	At time.Time `json:"at"`
	// Seconds since the lab began.
	Seconds float64 `json:"s"`
	Event   string  `json:"event"`
	Task    string  `json:"task,omitempty"`
	Zone    string  `json:"zone,omitempty"`
	Detail  string  `json:"detail,omitempty"`
}

// timeline writes events, each a line of JSON.
type timeline struct {
	mu    sync.Mutex
	began time.Time
	out   *json.Encoder
}

func newTimeline(w io.Writer) *timeline {
	return &timeline{began: time.Now(), out: json.NewEncoder(w)}
}

// logEvent adds an event to the timeline.
func (l *Lab) logEvent(e event) {
	l.time.mu.Lock()
	defer l.time.mu.Unlock()
	e.At = time.Now()
	e.Seconds = float64(e.At.Sub(l.time.began).Milliseconds()) / 1000
	_ = l.time.out.Encode(e) // a timeline that cannot be written is missed when it is read
}

// history is what was known at times that are over.
type history struct{ entries []entry }

type entry struct {
	at       time.Time
	snapshot *api.Snapshot
}

const (
	// memory is how long ago the API may tell of.
	memory = 2 * time.Minute
	// maxEntries bounds the history.
	maxEntries = int(2 * memory / beat)
)

// add remembers what is known from now on, if it is new.
func (h *history) add(now time.Time, s *api.Snapshot) {
	if n := len(h.entries); n > 0 && reflect.DeepEqual(h.entries[n-1].snapshot, s) {
		return
	}
	h.entries = append(h.entries, entry{now, s})
	for len(h.entries) > 2 && (now.Sub(h.entries[1].at) > memory || len(h.entries) > maxEntries) {
		h.entries = slices.Delete(h.entries, 0, 1)
	}
}

// at is what was known at a time, nil for nothing.
func (h *history) at(t time.Time) *api.Snapshot {
	for _, e := range slices.Backward(h.entries) {
		if !e.at.After(t) {
			return e.snapshot
		}
	}
	if len(h.entries) > 0 {
		return h.entries[0].snapshot
	}
	return nil
}
