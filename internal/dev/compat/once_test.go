//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestExactlyOnceSideBySide keeps a function failing in every place while a cluster on PostgreSQL is updated
// from the latest release, and again while it is rolled back. The runs of one invocation therefore happen in both
// versions. Each operation must take effect once.
func TestExactlyOnceSideBySide(t *testing.T) { updatePayments(t, "payments_manual") }

// TestRetriesSideBySide does the same with functions that rely on derived IDs and on recorded replies.
func TestRetriesSideBySide(t *testing.T) { updatePayments(t, "payments_derived", "-derived") }

// recentCharacters are unknown to Go 1.26, so that its verb %q escapes them.
const recentCharacters = "\U0001fae9\u20c1"

// updatePayments also changes the version of Go in the update, and uses IDs with recentCharacters.
func updatePayments(t *testing.T, databaseName string, flags ...string) {
	newest, err := os.ReadFile(filepath.Join(root, ".ci/newest-go"))
	if err != nil {
		t.Fatal(err)
	}
	before := serviceOf(t, latest(t).checkout(t), "payments")
	t.Setenv("GOTOOLCHAIN", strings.TrimSpace(string(newest)))
	now := serviceOf(t, root, "payments")

	control := t.TempDir()
	s := payments{newFleet(t, append(flags, "-store="+database(t, databaseName), "-control="+control)...), control}
	for range fleetNodes {
		s.start(before)
	}

	waittest.Until(t, "the webhook's workflow", func() bool { return s.send(s.nodes[0], http.MethodPost, "/receipts/r", "", "") != "" })

	for _, round := range []struct{ name, program string }{{"update", now}, {"rollback", before}} {
		round.name += recentCharacters
		s.touch(round.name + ".schedule")
		s.awaitRuns(round.name, ".key-*", append(paymentPlaces(), "schedule"))
		for i := range fleetNodes {
			s.start(round.program)
			if i == 1 {
				s.killFirst()
			} else {
				s.stopFirst(round.name)
			}
			s.invoke(round.name)
			if i == 0 { // an invocation that starts and finishes in the mixed cluster
				mixed := round.name + "-mixed"
				s.awaitRuns(mixed, ".key-*", []string{"handler", "reminder", "workflow", "step", "route"})
				s.finish(mixed, []string{"handler", "reminder", "workflow", "step", "route"}) // its event may be behind the failing one
			}
		}
		s.finish(round.name, append(paymentPlaces(), "schedule"))
		s.finish(round.name+"-mixed", paymentPlaces())
	}
	s.checkEffects("r", 4) // one message for each invocation
}

// paymentPlaces returns the places that a request invokes.
func paymentPlaces() []string {
	return []string{"handler", "reminder", "workflow", "step", "reaction", "route"}
}

// payments is a fleet of the program in the directory payments.
type payments struct {
	*fleet

	control string
}

func (s payments) touch(name string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.control, name), nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s payments) files(pattern string) int {
	paths, _ := filepath.Glob(filepath.Join(s.control, pattern)) // the patterns are valid
	return len(paths)
}

func (s payments) killFirst() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.nodes[0].cmd.Process.Kill(); err != nil {
		s.t.Fatal(err)
	}
	<-s.nodes[0].ended //nolint:errcheck // it has been killed
	s.nodes = s.nodes[1:]
}

// send returns the body of a response with the status 200, or else "".
func (s payments) send(n *process, method, path, key, content string) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, n.service()+path, strings.NewReader(content))
	if err != nil {
		s.t.Fatal(err)
	}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}

	resp, err := s.client.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return strings.TrimSpace(string(body))
}

// invoke starts or retries an invocation in every place, through every node.
func (s payments) invoke(name string) {
	for _, n := range s.nodes {
		for _, place := range paymentPlaces() {
			key := ""
			if place == "route" {
				key = url.PathEscape(name)
			}
			s.send(n, http.MethodPost, "/"+place+"/"+name, key, "")
		}
		s.send(n, http.MethodPost, "/webhooks/r", "", `{"amount": 1, "unknown": "`+name+`"}`)
	}
}

// awaitRuns retries an invocation until each place has written a file with the suffix.
func (s payments) awaitRuns(name, suffix string, places []string) {
	s.t.Helper()
	limit := waittest.Limit(s.t) + 2*time.Minute // a schedule's next minute, or the longest backoff
	deadline := time.Now().Add(limit)
	for _, place := range places {
		for s.files(name+"."+place+suffix) == 0 {
			if time.Now().After(deadline) {
				s.t.Fatalf("no file %s.%s%s after %v\n%s", name, place, suffix, limit, s.nodes[0].tail())
			}
			s.invoke(name)
			time.Sleep(2 * time.Second)
		}
	}
}

// finish lets an invocation succeed, and checks its effects.
func (s payments) finish(name string, places []string) {
	s.t.Helper()
	s.touch(name + ".open")
	waittest.Until(s.t, "the gates to open", func() bool { return s.send(s.nodes[0], http.MethodPost, "/gates/"+name, "", "") != "" })
	s.awaitRuns(name, ".finished", append([]string{"polling-step"}, places...))
	for _, place := range places {
		if keys := s.files(name + "." + place + ".key-*"); keys != 1 {
			s.t.Errorf("%s, %s: got %d idempotency keys, want 1", name, place, keys)
		}
		for op, want := range map[string]int{"ask": 1, "ask-state": 1, "ask-twice": 2, "tell": 1, "transact": 2, "start": 1, "signal": 1} {
			s.checkEffects(fmt.Sprintf("%s/%s/%s", name, place, op), want)
		}
	}
}

func (s payments) checkEffects(entity string, want int) {
	s.t.Helper()
	got := 0
	waittest.Until(s.t, "the effects of "+entity, func() bool {
		got, _ = strconv.Atoi(s.send(s.nodes[0], http.MethodGet, "/effects?name="+url.QueryEscape(entity), "", ""))
		return got >= want
	})
	if got != want {
		s.t.Errorf("%s: got %d effects, want %d", entity, got, want)
	}
}
