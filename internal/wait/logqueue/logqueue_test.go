package logqueue

import (
	"log/slog"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// output collects lines, and calls before for each one.
type output struct {
	before func(line string)
	lines  []string
}

func (o *output) Write(b []byte) (int, error) {
	o.before(string(b))
	o.lines = append(o.lines, string(b))
	return len(b), nil
}

// A stall costs one wait and keeps the order. Afterwards, calls wait for their records again.
func TestBlockedOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		open := make(chan struct{})
		out := &output{before: func(string) { <-open }}
		log, start := q.Wrap(slog.New(slog.NewTextHandler(out, nil))).With(slog.Int("node", 1)).WithGroup("g"), time.Now()

		for i := range 1 + capacity + 7 {
			log.Info("record", slog.Int("n", i))
		}
		q.Flush(time.Second, start.Add(time.Hour), nil)
		if got, want := time.Since(start), maxWait+time.Second; got != want {
			t.Errorf("got a wait of %v, want %v", got, want)
		}

		close(open)
		q.Flush(time.Second, start.Add(time.Hour), nil)
		for i, line := range out.lines[:1+capacity] {
			if !strings.HasSuffix(line, " node=1 g.n="+strconv.Itoa(i)+"\n") {
				t.Fatalf("got %q, want record %d", line, i)
			}
		}

		log.Info("after")
		if rest := out.lines[1+capacity:]; len(rest) != 2 || !strings.Contains(rest[0], "records=7") {
			t.Errorf("got %q after the stall, want 7 dropped records and a new one", rest)
		}
	})
}

func TestHandlerFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		failsOn string
		fail    func()
		reports int
	}{
		"panic":               {"msg=first", func() { panic("broken") }, 1},
		"panic in the report": {"first", func() { panic("broken") }, 0},
		"exit":                {"msg=first", runtime.Goexit, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			out := &output{before: func(line string) {
				if strings.Contains(line, tt.failsOn) {
					tt.fail()
				}
			}}
			log := new(Queue).Wrap(slog.New(slog.NewTextHandler(out, nil)))

			log.Info("first")
			log.Info("second")

			got := strings.Join(out.lines, "")
			if strings.Count(got, "record=first panic=broken") != tt.reports || !strings.Contains(got, "msg=second") {
				t.Errorf("%s: got %q, want %d reports and the second record", name, got, tt.reports)
			}
		})
	}
}
