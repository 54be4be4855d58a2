package holdfasttest

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// counts sends the numbers from 1 to 40, and ends the stream after each fifth. wrong changes the
// next number after one.
func counts(wrong func(n int) int) func(*holdfast.Node) http.Handler {
	return func(*holdfast.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = fmt.Fprint(w, "retry: 100\n\n")
			n, err := strconv.Atoi(r.Header.Get("Last-Event-ID"))
			if err != nil {
				_, _ = fmt.Fprint(w, "event: state\nid: 0\ndata: nothing\n\n")
			}
			for n < 40 {
				n = wrong(n)
				_, _ = fmt.Fprintf(w, ": a comment\nid: %d\ndata: number\ndata: %d\n\n", n, n)
				if n%5 == 0 {
					return
				}
			}
		})
	}
}

func TestFollowerDetectsGapsAndDuplicates(t *testing.T) {
	slowtest.Skip(t)
	next := func(n int) int { return n + 1 }
	for _, tt := range []struct {
		name, want string
		wrong      func(n int) int
	}{
		{"none", "", next},
		{"one is missing", "missing", func(n int) int {
			if n == 12 {
				return 14
			}
			return n + 1
		}},
		{"the last before the end comes again", "twice or late", func(n int) int {
			if n == 20 {
				return 20
			}
			return n + 1
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			failure := runOnce(t, Config{Handler: counts(tt.wrong)}.withDefaults(), 1, func(c *Cluster) {
				f := c.Follow("/numbers")
				f.Await(func(e Event) bool { return e.ID == "40" })
				if tt.want != "" {
					return
				}
				if events := f.Events(); len(events) != 41 || events[0].Name != "state" || events[7].Data != "number\n7" {
					c.Errorf("got %d events, %+v", len(events), events)
				}
			})
			if (failure != "") != (tt.want != "") || !strings.Contains(failure, tt.want) {
				t.Errorf("got %q, want a failure with %q", failure, tt.want)
			}
		})
	}
}
