package api_test

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func write(t *testing.T, r sharding.Router, id string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if _, err := writeNote.Ask(t.Context(), r, id, text); err != nil {
			t.Fatal(err)
		}
	}
}

type unencodable struct{}

func (unencodable) MarshalJSON() ([]byte, error) { panic("secret") }

func TestErrorClosesStream(t *testing.T) {
	slowtest.Skip(t)
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	busy := make(chan struct{}, 1)
	api.HandleFunc(m, "GET /x/{id}", func(ctx context.Context, r sharding.Router, id string, q struct{}) (any, error) {
		text, err := readNote.Ask(ctx, r, id, q)
		switch text {
		case "forbidden":
			return nil, &httpapi.Problem{Status: http.StatusForbidden}
		case "failed":
			return nil, errors.New("secret")
		case "panics":
			return unencodable{}, nil
		case "busy":
			select {
			case busy <- struct{}{}:
			default:
			}
			return nil, &sharding.Error{Code: sharding.Overloaded}
		}
		return text, err
	})
	s := newSite(t, m, false)
	for text, want := range map[string]string{"forbidden": `"status":403`, "failed": `"status":500`, "panics": `"status":500`} {
		f := s.follow("/x/" + text)
		f.want(`""`)
		write(t, n, text, text)
		f.wantProblem(want)
	}

	f := s.follow("/x/busy")
	f.want(`""`)
	write(t, n, "busy", "busy")
	<-busy
	write(t, n, "busy", " no more")
	f.want(`"busy no more"`)
}

func TestStreamClosesWhenCallerIsRevoked(t *testing.T) {
	slowtest.Skip(t)
	var revoked atomic.Bool
	handler := func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		m.Caller = func(r *http.Request) (api.Caller, error) {
			if revoked.Load() {
				return api.Caller{}, errors.New("revoked")
			}
			return byToken(r)
		}
		api.Follow(m, "GET /x/{id}", noteLines)
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{notes}, Handler: handler}, func(c *holdfasttest.Cluster) {
		revoked.Store(false)
		r, _ := http.NewRequestWithContext(c.Context(), http.MethodGet, "http://notes/x/a?access_token=anna", http.NoBody)
		resp, err := c.Client().Do(r)
		if err != nil {
			c.Fatal(err)
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		time.Sleep(time.Minute)
		revoked.Store(true)
		start := time.Now()
		text, _ := io.ReadAll(resp.Body)
		if took := time.Since(start); took == 0 || took > 26*time.Second || !strings.Contains(string(text), `"status":401`) {
			c.Errorf("got %q after %v, want status 401 within 25 s", text, took)
		}
	})
}

type hiddenViewer struct {
	Name string `json:"-"`
}

// revealing is a codec that keeps the field of a hiddenViewer.
type revealing struct{ sharding.DefaultCodec }

func (c revealing) Marshal(v any) ([]byte, error) {
	if viewer, ok := v.(hiddenViewer); ok {
		return []byte(viewer.Name), nil
	}
	return c.DefaultCodec.Marshal(v)
}

func (c revealing) Unmarshal(b []byte, into any) error {
	if viewer, ok := into.(*hiddenViewer); ok {
		viewer.Name = string(b)
		return nil
	}
	return c.DefaultCodec.Unmarshal(b, into)
}

// personal is a Method that reads the user from its context.
type personal struct {
	sharding.Method[hiddenViewer, string]
}

func (p personal) Ask(ctx context.Context, r sharding.Router, id string, _ hiddenViewer) (string, error) {
	c, _ := ctx.Value(tokenKey{}).(api.Caller)
	return p.Method.Ask(ctx, r, id, hiddenViewer{c.User})
}

func TestStreamsAreSharedOnlyByEqualRequests(t *testing.T) {
	tables := persistence.NewState[int]("table")
	tables.Codec = revealing{}
	cards := persistence.Query(tables, "cards", func(_ int, v hiddenViewer) (string, error) { return v.Name, nil })
	m := quietMux(nodeWith(t, nil, tables))
	api.Handle(m.With(needsToken), "GET /context/{id}", personal{cards})
	m.Read = func(_ http.ResponseWriter, r *http.Request, q any) error {
		if viewer, ok := q.(*hiddenViewer); ok {
			viewer.Name = api.BearerToken(r)
		}
		return nil
	}
	api.Handle(m, "GET /hidden/{id}", cards)
	s := newSite(t, m, false)
	for _, path := range []string{"/hidden/1", "/context/1"} {
		for _, who := range []string{"anna", "ben"} {
			s.follow(path, as(who)...).want(`"` + who + `"`)
		}
	}
}

// chi reuses its context for other requests while a stream continues.
func TestStreamKeepsChiParameters(t *testing.T) {
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	api.HandleFunc(m, "GET /{id}/note", func(ctx context.Context, r sharding.Router, id string, q struct{}) (string, error) {
		text, err := readNote.Ask(ctx, r, id, q)
		return chi.URLParamFromCtx(ctx, "shop") + text, err
	})
	router := chi.NewRouter()
	router.Handle("/{shop}/note", m)
	s := newSite(t, router, false)
	f := s.follow("/north/note")
	f.want(`"north"`)
	for range 50 {
		s.first("GET", "/south/note", "")
	}
	write(t, n, "north", "!")
	f.want(`"north!"`)
}

func TestErasedDataIsNotStreamed(t *testing.T) {
	people := persistence.NewType("person", func(_, address string) string { return address })
	nothing := func(string) struct{} { return struct{}{} }
	relocate := persistence.Handle(people, "move", func(_, address string) ([]string, error) { return []string{address}, nil }, nothing)
	forget := persistence.Erase(people, "erase", func(string, struct{}) ([]string, error) { return nil, nil }, nothing)
	stream := api.Events(people, func(address string) any { return address }, func(e persistence.Recorded[string]) any { return e.Event })
	store := &lastAppend{Store: memory.New()}
	m := quietMux(nodeWith(t, store, people))
	api.Handle(m, "PUT /{id}", relocate)
	api.Handle(m, "DELETE /{id}", forget)
	api.Follow(m, "GET /{id}/events", stream)
	s := newSite(t, m, false)
	for _, id := range []string{"notified", "unnotified"} {
		s.first("PUT", "/"+id, `"Elm Street"`)
		open := s.follow("/" + id + "/events")
		open.want(`state "Elm Street"`)
		s.first("PUT", "/"+id, `"Oak Street"`)
		open.want(`"Oak Street"`)
		if id == "notified" {
			s.first("DELETE", "/"+id, "")
			open.want(`state ""`)
		} else {
			store.erase(t)
		}

		for _, at := range []string{"", "0", "1", "2"} {
			s.follow("/"+id+"/events", "Last-Event-ID", at).want(`state ""`)
		}
		if id == "notified" {
			s.first("PUT", "/"+id, `"New Street"`)
			open.want(`"New Street"`)
		} else {
			open.want(`state ""`)
		}
	}
}

// lastAppend is a store that can erase the last written stream without the node's knowledge, as if the
// notification was lost.
type lastAppend struct {
	*memory.Store

	last atomic.Pointer[journal.Append]
}

func (s *lastAppend) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.last.Store(new(batch[0]))
	return s.Store.Append(ctx, batch)
}

func (s *lastAppend) erase(t *testing.T) {
	t.Helper()
	a := s.last.Load()
	seq := a.Expected + uint64(len(a.Events))
	erased := &journal.Snapshot{Seq: seq}
	// Take the form of the snapshot from an entity that was erased in the regular way.
	regular, _, err := s.Snapshot(t.Context(), journal.Stream{Shard: journal.Shard{Type: a.Stream.Type}, ID: "notified"})
	erased.Payload = regular.Payload
	if err == nil {
		err = s.Store.Append(t.Context(), []journal.Append{{Stream: a.Stream, Token: a.Token, Expected: seq, Forget: true, Snapshot: erased}})[0].Err
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestPanicInEventFunction(t *testing.T) {
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	third := func(text string) any { return text[2:3] }
	api.Follow(m, "GET /x/{id}", api.Events(notes, third, func(e persistence.Recorded[string]) any { return third(e.Event) }))
	s := newSite(t, m, false)
	if status, _ := s.first("GET", "/x/empty", ""); status != http.StatusInternalServerError {
		t.Errorf("panic in the state function: got %d, want 500", status)
	}

	write(t, n, "a", "abc")
	f := s.follow("/x/a")
	f.want(`state "c"`)
	write(t, n, "a", "x", "def")
	if got := f.next(); !strings.HasPrefix(got, "problem ") || f.last != "2" {
		t.Errorf("got %s with the ID %s, want a problem for event 2", got, f.last)
	}
	f.want(`"f"`)
}

func TestResumeAndHistoryLimit(t *testing.T) {
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	api.Follow(m, "GET /all/{id}", noteLines)
	api.Follow(m.WithOptions(api.Options{History: 1}), "GET /one/{id}", noteLines)
	api.Follow(m.WithOptions(api.Options{History: -1}), "GET /none/{id}", noteLines)
	api.Handle(m, "GET /answer/{id}", readNote)
	write(t, n, "a", "1", "2", "3")
	s := newSite(t, m, false)
	for path, want := range map[string]string{
		"/all/a?lastEventId=0": `"1"`, "/all/a?last-event-id=1": `"2"`, "/all/a?lastEventId=1/0": `state "123"`,
		"/one/a?lastEventId=2": `"3"`, "/one/a?lastEventId=1": `state "123"`, "/none/a?lastEventId=2": `state "123"`,
		"/answer/a?lastEventId=x&access_token=t": `"123"`,
	} {
		s.follow(path).want(want)
	}
	s.follow("/all/a?lastEventId=0", "Last-Event-ID", "2").want(`"3"`)
	request{"GET", "/all/" + strings.Repeat("x", 600), "", "", 400, "1 to 512 bytes"}.send(t, m)
}

func TestAcceptSelectsStream(t *testing.T) {
	m := quietMux(nodeWith(t, nil, notes))
	api.Handle(m, "GET /x/{id}", readNote)
	api.Handle(m.WithOptions(api.Options{NoStream: true}), "GET /still/{id}", readNote)
	s := newSite(t, m, false)
	const stream, problem = "text/event-stream", "application/problem+json"
	for _, tt := range []struct{ path, accept, want string }{
		{"/x/a", "*/*", asJSON},
		{"/x/a", "text/event-stream; q=0", asJSON},
		{"/x/a", "text/event-stream;q=0.5, */*", asJSON},
		{"/x/a", "application/json;q=0.5, */*, Text/Event-Stream;q=0.6", stream},
		{"/x/a", "application/json, text/event-stream", stream},
		{"/still/a", "application/json, text/event-stream", asJSON},
		{"/still/a", stream, problem},
	} {
		if got := s.open("GET", tt.path, "", "Accept", tt.accept).Header.Get("Content-Type"); got != tt.want { //nolint:bodyclose // open does
			t.Errorf("%s with Accept %q: got %s, want %s", tt.path, tt.accept, got, tt.want)
		}
	}
}

// flushing is the writer of a middleware without Unwrap.
type flushing struct {
	http.ResponseWriter
	http.Flusher
}

// compressing is the writer of a middleware that changes the bytes and has Unwrap.
type compressing struct {
	http.ResponseWriter

	out *gzip.Writer
}

func (c compressing) Write(p []byte) (int, error) { return c.out.Write(p) }
func (c compressing) Unwrap() http.ResponseWriter { return c.ResponseWriter }
func (c compressing) Flush() {
	_ = c.out.Flush()
	_ = http.NewResponseController(c.ResponseWriter).Flush()
}

// deadlined is a writer that reports whether a write deadline is set.
type deadlined struct {
	flushing

	set chan bool
}

func (d deadlined) SetWriteDeadline(t time.Time) error { d.set <- !t.IsZero(); return nil }

func TestStreamBehindWrappedWriter(t *testing.T) {
	slowtest.Skip(t)
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	api.Handle(m, "GET /{id}/note", readNote)
	deadlines := make(chan bool, 100)
	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		flusher, _ := w.(http.Flusher)
		switch strings.Split(r.URL.Path, "/")[1] {
		case "flushing":
			w = flushing{w, flusher}
		case "deadlined":
			w = deadlined{flushing{w, flusher}, deadlines}
		case "compressing":
			w.Header().Set("Content-Encoding", "gzip")
			w = compressing{w, gzip.NewWriter(w)}
		default:
			w = struct{ http.ResponseWriter }{w}
		}
		m.ServeHTTP(w, r)
	}), false)
	for _, id := range []string{"flushing", "compressing", "deadlined"} {
		f := s.follow("/" + id + "/note")
		f.want(`""`)
		write(t, n, id, "x")
		f.want(`"x"`)
	}

	// HTTP/2 resets a stream whose deadline passes, even while it is idle.
	if first, second := <-deadlines, <-deadlines; !first || second {
		t.Error("the write deadline is not cleared after a write")
	}
	if status, _ := s.first("GET", "/buffering/note", "", "Accept", "text/event-stream"); status != http.StatusInternalServerError {
		t.Errorf("writer without Flush: got %d, want 500", status)
	}
}

// lateHeader sends the header with the first part of the body, as middleware does that compresses
// depending on the content.
type lateHeader struct {
	http.ResponseWriter

	written bool
}

func (*lateHeader) WriteHeader(int) {}

func (w *lateHeader) Write(p []byte) (int, error) {
	w.written = true
	return w.ResponseWriter.Write(p)
}

func (w *lateHeader) Flush() {
	if w.written {
		_ = http.NewResponseController(w.ResponseWriter).Flush()
	}
}

func (w *lateHeader) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestStreamBehindLateHeader(t *testing.T) {
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	api.Handle(m, "GET /x/{id}", readNote)
	f := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.ServeHTTP(&lateHeader{ResponseWriter: w}, r)
	}), false).follow("/x/a")
	f.want(`""`)
	write(t, n, "a", "one")
	f.want(`"one"`)
}

func TestSlowRouteDoesNotDelayOthers(t *testing.T) {
	slowtest.Skip(t)
	m := quietMux(nodeWith(t, nil, notes))
	m.Timeout = time.Hour
	entered := make(chan struct{}, 100)
	api.HandleFunc(m, "GET /slow", func(ctx context.Context, _ sharding.Router, _ string, _ struct{}) (int, error) {
		entered <- struct{}{}
		<-ctx.Done()
		return 0, ctx.Err()
	})
	api.HandleFunc(m, "GET /x/{id}", readNote.Ask)
	for range 20 {
		go record(t.Context(), m, "GET", "/slow", "", "Accept", "text/event-stream")
	}

	for range 16 {
		<-entered
	}
	newSite(t, m, false).follow("/x/a").want(`""`)
}

func TestPatchesOfUnusualDocuments(t *testing.T) {
	docs := persistence.NewState[string]("doc")
	put := persistence.Update(docs, "put", func(_, v string) (string, error) { return v, nil }, func(string) int { return 0 })
	raw := persistence.Query(docs, "raw", func(v string, _ struct{}) (json.RawMessage, error) { return json.RawMessage(v), nil })
	n := nodeWith(t, nil, docs)
	m := quietMux(n)
	api.Handle(m.With(api.Patches), "GET /x/{id}", raw)
	s := newSite(t, m, false)
	long := `"long":"` + strings.Repeat("x", 1000) + `"`
	nest := func(depth int, v string) string { return strings.Repeat("[", depth) + v + strings.Repeat("]", depth) }
	for id, tt := range map[string]struct{ before, after, want string }{
		"reordered": {`{"n":1,` + long + `}`, `{` + long + `,"n":1}`, `patch []`},
		"deep": {
			`{"n":` + nest(40, "1") + `,` + long + `}`, `{"n":` + nest(40, "2") + `,` + long + `}`,
			`patch [{"op":"replace","path":"/n` + strings.Repeat("/0", 15) + `","value":` + nest(25, "2") + `}]`,
		},
	} {
		_, err := put.Ask(t.Context(), n, id, tt.before)
		f := s.follow("/x/" + id)
		f.want(tt.before)
		if _, err2 := put.Ask(t.Context(), n, id, tt.after); err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		f.want(tt.want)
	}
}

// An EventSource gives up after an error status, so it must get an empty stream that makes it reconnect.
func TestStreamOnDrainingNode(t *testing.T) {
	n := startNode(t)
	m := quietMux(n)
	api.Handle(m, "GET /tallies/{id}", read)
	api.Follow(m, "GET /tallies/{id}/events", api.Events(tallies, func(s tally) any { return s },
		func(e persistence.Recorded[int]) any { return e.Event }))
	if err := n.Sockets().Drain(t.Context()); err != nil {
		t.Fatal(err)
	}

	for _, path := range []string{"/tallies/1", "/tallies/1/events"} {
		w := record(t.Context(), m, http.MethodGet, path, "", "Accept", "text/event-stream")
		body, kind := w.Body.String(), w.Header().Get("Content-Type")
		onlyRetry := regexp.MustCompile(`^retry: \d+\n\n$`).MatchString(body)
		if w.Code != http.StatusOK || kind != "text/event-stream" || !onlyRetry {
			t.Errorf("%s: got %d %s %q, want a stream with only a retry field", path, w.Code, kind, body)
		}
	}
	request{"GET", "/tallies/1/events", "", "", 503, `"unavailable"`}.send(t, m) // not an EventSource
}
