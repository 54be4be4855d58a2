package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

func newEvents(t *testing.T, c httpapi.EventsConfig) *httpapi.Events {
	t.Helper()
	e, err := httpapi.NewEvents(c)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func someone(id string, s member.Status, joined uint64) member.Member {
	return member.Member{Node: member.Node{ID: member.NodeID(id), Addr: id + ":25520"}, Status: s, JoinedAt: joined}
}

// stream follows the events of a server.
type stream struct {
	t     *testing.T
	lines *bufio.Scanner
}

func follow(t *testing.T, base, query string) *stream {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/cluster/domain-events"+query, nil)
	if err != nil {
		t.Fatal(err)
	}

	c := client(t)
	c.Timeout = 0
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { cancel(); _ = resp.Body.Close() })
	if kind := resp.Header.Get("Content-Type"); resp.StatusCode != http.StatusOK || kind != "text/event-stream" {
		body, _ := io.ReadAll(resp.Body)
		t.Fatalf("got %d %s %s", resp.StatusCode, kind, body)
	}
	return &stream{t: t, lines: bufio.NewScanner(resp.Body)}
}

// next is the next event in one line; what is not one is returned as it is, and
// "" at the end.
func (s *stream) next() string {
	s.t.Helper()
	var name, id string
	for s.lines.Scan() {
		switch line := s.lines.Text(); {
		case strings.HasPrefix(line, "id: "):
			id = line[4:]
		case strings.HasPrefix(line, "event: "):
			name = line[7:]
		case strings.HasPrefix(line, "data: "):
			var ev httpapi.Event
			if err := json.Unmarshal([]byte(line[6:]), &ev); err != nil {
				s.t.Fatalf("%s: %v", line, err)
			}
			if string(ev.Type) != name || id != fmt.Sprintf("%d-%d", ev.Generation, ev.Index) || ev.At.IsZero() {
				s.t.Errorf("event %q with id %q does not fit %s", name, id, line)
			}
			text := name
			if ev.Initial {
				text = "initially " + text
			}
			if ev.Member != nil {
				text += fmt.Sprintf(" %s %s", ev.Member.ID, ev.Member.Status)
			}
			if ev.Leader != "" {
				text += fmt.Sprintf(" %s", ev.Leader)
			}
			for _, row := range ev.Shards {
				text += fmt.Sprintf(" %s/%d %s %s>%s %d", row.Type, row.Shard, row.State, row.Owner, row.To, row.Epoch)
			}
			return text
		case strings.HasPrefix(line, ": end"):
			return line
		}
	}
	return ""
}

func (s *stream) expect(want ...string) {
	s.t.Helper()
	for _, w := range want {
		if got := s.next(); got != w {
			s.t.Fatalf("got %q, want %q", got, w)
		}
	}
}

func TestEventsReportStateAndChanges(t *testing.T) {
	e := newEvents(t, httpapi.EventsConfig{})
	e.Reset(3, 10, []member.Member{someone("b", member.Up, 2), someone("a", member.Up, 1)})
	e.Leader("a")
	base, _ := management(t, func(c *httpapi.Config) { c.Events = e })
	all, members, leaders := follow(t, base, ""), follow(t, base, "?type=MemberEvent"), follow(t, base, "?type=leaderchanged,MemberRemoved")
	all.expect("initially MemberUp a up", "initially MemberUp b up", "initially LeaderChanged a")
	members.expect("initially MemberUp a up", "initially MemberUp b up")
	leaders.expect("initially LeaderChanged a")

	row := placement.Change{Key: placement.Key{Type: "account", Shard: 7}, Row: placement.Shard{State: placement.Moving, Owner: "a", To: "b", Epoch: 9}}
	e.Changed(11, []member.Member{someone("c", member.Joining, 11)}, nil)
	e.Changed(12, []member.Member{someone("c", member.Up, 11), someone("b", member.Leaving, 2)}, []placement.Change{row})
	e.Changed(13, []member.Member{someone("b", member.Exiting, 2), someone("c", member.Up, 11)}, nil) // c is as it was
	e.Changed(14, []member.Member{someone("b", member.Removed, 2), someone("c", member.Down, 11)}, nil)
	e.Leader("a")
	e.Leader("c")
	e.Reset(4, 1, []member.Member{someone("d", member.Up, 1)})

	down := []string{"MemberJoined c joining", "MemberUp c up", "MemberLeft b leaving", "MemberExited b exiting", "MemberRemoved b removed", "MemberDowned c down"}
	reset := []string{"MemberRemoved a removed", "MemberRemoved c removed", "MemberUp d up"}
	all.expect(append(append(append(append([]string{}, down[:3]...), "ShardsChanged account/7 moving a>b 9"), down[3:]...), "LeaderChanged c", "TableReset")...)
	all.expect(reset...)
	members.expect(down...)
	members.expect(reset...)
	leaders.expect("MemberRemoved b removed", "LeaderChanged c", "MemberRemoved a removed", "MemberRemoved c removed")

	e.Close()
	for _, s := range []*stream{all, members, leaders} {
		s.expect(": end: the node is shutting down", "")
	}
	if status, body, _ := get(t, client(t), base+"/cluster/domain-events"); status != 503 || !strings.Contains(body, "shutting-down") {
		t.Errorf("after the end got %d %s, want 503", status, body)
	}
}

func TestStreamsEndWithTheServer(t *testing.T) {
	e := newEvents(t, httpapi.EventsConfig{})
	s, err := httpapi.New(t.Context(), httpapi.Config{
		Addr: "127.0.0.1:0", Health: httpapi.NewHealth(httpapi.HealthConfig{}), Cluster: &fakeCluster{}, Shards: &fakeShards{}, SeedNodes: http.NotFoundHandler(), Events: e,
		Server: httpapi.ServerConfig{ShutdownTimeout: time.Minute},
	})
	if err != nil {
		t.Fatal(err)
	}

	stop, ended := run(t, s)
	reader := follow(t, "http://"+s.Addr(), "")
	e.Leader("a")
	reader.expect("LeaderChanged a")
	stop()
	reader.expect(": end: the node is shutting down", "")
	if err := <-ended; err != nil {
		t.Errorf("Run got %v", err)
	}
}

func TestReadersAreBoundedAndCounted(t *testing.T) {
	e := newEvents(t, httpapi.EventsConfig{Readers: 1})
	base, _ := management(t, func(c *httpapi.Config) { c.Events = e })
	s := follow(t, base, "")
	e.Leader("a")
	s.expect("LeaderChanged a")
	if got := e.Readers(); got != 1 {
		t.Errorf("readers got %d, want 1", got)
	}
	if status, body, _ := get(t, client(t), base+"/cluster/domain-events"); status != 503 || !strings.Contains(body, "readers-too-many") {
		t.Errorf("a second reader got %d %s, want 503", status, body)
	}
}

// HEAD is answered like GET, which here goes on until the client leaves.
func TestStreamHEADReturnsImmediately(t *testing.T) {
	e := newEvents(t, httpapi.EventsConfig{})
	base, _ := management(t, func(c *httpapi.Config) { c.Events, c.Access.Tokens = e, []string{tokenA} })
	for _, path := range []string{"/cluster/domain-events", "/debug/pprof/profile?seconds=300", "/debug/pprof/trace?seconds=300"} {
		if status, _, _ := call(t, client(t), http.MethodHead, base+path, "", "Authorization", "Bearer "+tokenA); status != http.StatusOK {
			t.Errorf("%s: got %d, want 200", path, status)
		}
	}
	if n := e.Readers(); n != 0 {
		t.Errorf("%d readers follow the events, want none", n)
	}
}

// pipeWriter is a client that reads when it is told to.
type pipeWriter struct {
	header http.Header
	room   chan struct{} // a write waits for it
	out    strings.Builder
}

func (w *pipeWriter) Header() http.Header              { return w.header }
func (w *pipeWriter) WriteHeader(int)                  {}
func (w *pipeWriter) Flush()                           {}
func (w *pipeWriter) SetWriteDeadline(time.Time) error { return nil }
func (w *pipeWriter) Write(b []byte) (int, error) {
	<-w.room
	return w.out.Write(b)
}

// attend has a client follow the events that reads when there is room, and says when the
// stream has ended.
func attend(ctx context.Context, t *testing.T, e *httpapi.Events, room chan struct{}) (*pipeWriter, <-chan struct{}) {
	t.Helper()
	h := httpapi.Handler(httpapi.Config{Health: httpapi.NewHealth(httpapi.HealthConfig{}), Cluster: &fakeCluster{}, Shards: &fakeShards{}, SeedNodes: http.NotFoundHandler(), Events: e})
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, "/cluster/domain-events", nil)
	w, done := &pipeWriter{header: http.Header{}, room: room}, make(chan struct{})
	go func() {
		defer close(done)
		h.ServeHTTP(w, req)
	}()
	synctest.Wait()
	return w, done
}

func TestSlowReaderIsDroppedWithoutDelayingOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEvents(t, httpapi.EventsConfig{Buffer: 4, Heartbeat: time.Hour})
		open := make(chan struct{})
		close(open)
		slowRoom := make(chan struct{})
		slow, slowDone := attend(t.Context(), t, e, slowRoom)
		quick, quickDone := attend(t.Context(), t, e, open)
		for i := range 10 {
			e.Leader(member.NodeID(fmt.Sprint(i)))
			synctest.Wait()
		}
		if got := e.Dropped(); got != 1 || e.Readers() != 1 {
			t.Errorf("dropped got %d with %d readers left, want 1 and 1", got, e.Readers())
		}

		close(slowRoom)
		<-slowDone
		e.Close()
		<-quickDone
		if got := slow.out.String(); strings.Count(got, "data:") != 4 || !strings.HasSuffix(got, ": end: the reader was too slow\n\n") {
			t.Errorf("the slow reader got %s", got)
		}
		if got := strings.Count(quick.out.String(), "data:"); got != 10 {
			t.Errorf("the quick reader got %d events, want 10", got)
		}
	})
}

func TestIdleStreamSendsHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEvents(t, httpapi.EventsConfig{Heartbeat: 10 * time.Second})
		open := make(chan struct{})
		close(open)
		ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
		defer cancel()
		w, done := attend(ctx, t, e, open)
		<-done
		if got := strings.Count(w.out.String(), ": \n"); got != 3 || e.Readers() != 0 {
			t.Errorf("got %d heartbeats and %d readers left, want 3 and 0", got, e.Readers())
		}
	})
}
