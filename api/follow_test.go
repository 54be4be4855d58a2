package api_test

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// stage has what can be followed, behind one handler.
type stage struct {
	t    *testing.T
	node *holdfast.Node
	url  string

	say    sharding.Method[string, int]
	count  sharding.Method[struct{}, int]
	forget sharding.Method[struct{}, int]
	turn   sharding.Method[struct{}, bool]
	orders *workflow.Type[string, string]
	mux    *api.Mux
	conns  *conns
}

// conns are those of the server.
type conns struct {
	net.Listener

	mu   sync.Mutex
	open []net.Conn
}

func (c *conns) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = append(c.open, conn)
	return conn, err
}

// cut breaks all that are open, as a load balancer does that is replaced.
func (c *conns) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.open {
		_ = conn.Close()
	}
	c.open = nil
}

const signal = workflow.SignalName[string]("paid")

// user is the key of who asks.
type user struct{}

func newStage(t *testing.T) *stage {
	t.Helper()
	s := &stage{t: t}
	rooms := persistence.NewType("room", func(lines []string, line string) []string { return append(slices.Clip(lines), line) })
	s.say = persistence.Handle(rooms, "say", func(_ []string, line string) ([]string, error) { return []string{line}, nil }, func(lines []string) int { return len(lines) })
	s.count = persistence.Query(rooms, "count", func(lines []string, _ struct{}) (int, error) { return len(lines), nil })
	s.forget = persistence.Renew(rooms, "forget", func([]string, struct{}) ([]string, error) { return []string{"all is forgotten"}, nil }, func(lines []string) int { return len(lines) })
	read := persistence.Query(rooms, "read", func(lines []string, _ struct{}) ([]string, error) { return lines, nil })
	lamps := sharding.NewType[bool]("lamp")
	s.turn = sharding.Handle(lamps, "turn", func(on *bool, _ struct{}) (bool, error) { *on = !*on; return *on, nil })
	look := sharding.Query(lamps, "look", func(on bool, _ struct{}) (bool, error) { return on, nil })
	s.orders = workflow.New("order", func(ctx context.Context, w *workflow.Run, what string) (string, error) {
		paid, err := signal.Receive(ctx, w, time.Hour)
		return what + " " + paid, err
	})
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view.db"))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = db.Close() })
	words := projection.New(projection.Config[string, *sql.Tx]{
		Name: "lines", Source: rooms, View: projection.SQLite(db), Schema: []string{`CREATE TABLE lines (text TEXT)`},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[string]) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO lines VALUES (?)`, e.Event)
			return err
		},
	})
	s.node, err = holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "stage", Entities: []sharding.Entity{rooms, lamps, s.orders, words}, Journal: memory.New(), Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	m := api.New(s.node)
	m.User = func(r *http.Request) string { return r.FormValue("name") }
	s.mux = m
	api.Handle(m, "GET /rooms/{id}", read)
	api.Handle(m.With(api.Patches), "GET /patched/{id}", read)
	api.Handle(m, "GET /lamps/{id}", look)
	api.Follow(m, "GET /rooms/{id}/lines", api.Events(rooms, func(lines []string) any { return len(lines) }, func(e persistence.Recorded[string]) any {
		if e.Event == "secret" {
			return nil
		}
		return e.Event
	}))
	api.HandleFunc(m, "GET /orders/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (string, error) {
		state, err := s.orders.Status(ctx, r, id)
		return string(state.Stage), err
	})
	api.HandleFunc(m, "GET /all", func(ctx context.Context, _ sharding.Router, _ string, _ struct{}) (n int, err error) {
		err = db.QueryRowContext(ctx, `SELECT count(*) FROM lines`).Scan(&n)
		return n, err
	})
	signedIn := m.With(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			name, _, ok := r.BasicAuth()
			if !ok {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), user{}, name)))
		})
	})
	api.HandleFunc(signedIn, "GET /mine", func(ctx context.Context, r sharding.Router, _ string, _ struct{}) (string, error) {
		a, err := s.count.Ask(ctx, r, "a", struct{}{})
		b, err2 := s.count.Ask(ctx, r, "b", struct{}{})
		return fmt.Sprint(ctx.Value(user{}), " sees ", a, " and ", b), errors.Join(err, err2)
	})
	api.HandleFunc(m, "GET /changes", func(ctx context.Context, r sharding.Router, _ string, _ struct{}) (int, error) {
		return s.say.Ask(ctx, r, "a", "no")
	})
	srv := httptest.NewUnstartedServer(m)
	s.conns = &conns{Listener: srv.Listener}
	srv.Listener = s.conns
	srv.Start()
	s.url = srv.URL
	t.Cleanup(func() {
		srv.CloseClientConnections()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_ = s.node.Shutdown(ctx)
		srv.Close()
	})
	return s
}

// follower reads server-sent events.
type follower struct {
	t     *testing.T
	lines *bufio.Reader
	close func()
	last  string
}

func (s *stage) get(path string, header ...string) (*http.Response, func()) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), waittest.Limit(s.t))
	s.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+path, http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}

	r.Header.Set("Accept", "text/event-stream")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp, cancel
}

func (s *stage) follow(path string, header ...string) *follower {
	s.t.Helper()
	resp, cancel := s.get(path, header...) //nolint:bodyclose // close does
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "text/event-stream" {
		body, _ := io.ReadAll(resp.Body)
		s.t.Fatalf("%s: got %d %s", path, resp.StatusCode, body)
	}
	return &follower{t: s.t, lines: bufio.NewReader(resp.Body), close: func() { cancel(); _ = resp.Body.Close() }}
}

// next returns the next event as its name and data, and notes its id.
func (f *follower) next() string {
	f.t.Helper()
	name := ""
	for {
		line, err := f.lines.ReadString('\n')
		if err != nil {
			f.t.Fatalf("the stream has ended: %v", err)
		}
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch field {
		case "event":
			name = value + " "
		case "id":
			f.last = value
		case "data":
			return name + value
		}
	}
}

func (f *follower) want(events ...string) {
	f.t.Helper()
	for _, want := range events {
		if got := f.next(); got != want {
			f.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// do makes calls that must succeed.
func do[Q, R any](s *stage, m sharding.Method[Q, R], id string, requests ...Q) {
	s.t.Helper()
	for _, q := range requests {
		if _, err := m.Ask(s.t.Context(), s.node, id, q); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestAnswersCanBeFollowed(t *testing.T) {
	slowtest.Skip(t)
	s := newStage(t)
	t.Run("of an entity", func(t *testing.T) {
		f := s.follow("/rooms/a")
		f.want(`null`)
		do(s, s.say, "a", "<hello>")
		f.want(`["\u003chello\u003e"]`)
		again := s.follow("/rooms/a", "Last-Event-ID", f.last) // it has this answer
		do(s, s.say, "a", "more")
		again.want(`["\u003chello\u003e","more"]`)
	})
	t.Run("of an entity without a journal", func(t *testing.T) {
		f := s.follow("/lamps/a")
		f.want("false")
		do(s, s.turn, "a", struct{}{})
		f.want("true")
	})
	t.Run("of several entities, for who asks", func(t *testing.T) {
		f := s.follow("/mine", "Authorization", "Basic YW5uYTo=")
		other := s.follow("/mine", "Authorization", "Basic YmVuOg==")
		f.want(`"anna sees 2 and 0"`)
		other.want(`"ben sees 2 and 0"`)
		do(s, s.say, "b", "x")
		f.want(`"anna sees 2 and 1"`)
		other.want(`"ben sees 2 and 1"`)
	})
	t.Run("of a view in SQL", func(t *testing.T) {
		f := s.follow("/all")
		for got := ""; got != "3"; {
			got = f.next()
		}
		do(s, s.say, "c", "x")
		f.want("4")
	})
	t.Run("of a workflow", func(t *testing.T) {
		if err := s.orders.Start(t.Context(), s.node, "7", "tea"); err != nil {
			t.Fatal(err)
		}
		f := s.follow("/orders/7")
		for got := ""; got != `"waiting"`; {
			got = f.next()
		}
		if err := signal.Send(t.Context(), s.node, s.orders, "7", "paid"); err != nil {
			t.Fatal(err)
		}
		for got := ""; got != `"done"`; {
			got = f.next()
		}
	})
}

func TestEventsAreFollowedOnceAndInOrder(t *testing.T) {
	slowtest.Skip(t)
	s := newStage(t)
	do(s, s.say, "a", "one", "two")
	f := s.follow("/rooms/a/lines")
	f.want("state 2")
	do(s, s.say, "a", "three", "secret", "five")
	f.want(`"three"`)
	three := f.last
	f.want(`"five"`)
	if f.last != "5" {
		t.Errorf("got the id %q, want 5: that of the event in the history", f.last)
	}

	s.follow("/rooms/a/lines", "Last-Event-ID", three).want(`"five"`)
	for i := range 1500 { // more than a feed keeps
		do(s, s.say, "a", fmt.Sprint(i))
	}
	f.want(`"0"`, `"1"`)
	late := s.follow("/rooms/a/lines", "Last-Event-ID", three)
	late.want(`"five"`)
	for i := range 1500 {
		late.want(fmt.Sprintf("%q", fmt.Sprint(i)))
	}

	do(s, s.forget, "a", struct{}{})
	late.want("state 1")
	s.follow("/rooms/a/lines", "Last-Event-ID", three).want("state 1")
	s.follow("/rooms/a/lines", "Last-Event-ID", "999999").want("state 1") // of a journal that was restored
	do(s, s.say, "a", "new")
	late.want(`"new"`)
}

func TestFollowersReceivePresence(t *testing.T) {
	slowtest.Skip(t)
	s := newStage(t)
	anna := s.follow("/rooms/a/lines?name=anna")
	anna.want("state 0", `here {"count":1,"names":["anna"]}`)
	ben := s.follow("/rooms/a/lines?name=ben")
	anna.want(`here {"count":2,"names":["anna","ben"]}`)
	ben.close()
	anna.want(`here {"count":1,"names":["anna"]}`)
}

func TestLargeAnswersAreSentAsPatches(t *testing.T) {
	s := newStage(t)
	for range 20 {
		do(s, s.say, "a", strings.Repeat("x", 100))
	}
	f := s.follow("/patched/a")
	if first := f.next(); len(first) < 2000 {
		t.Fatalf("got %q, want the whole answer first", first)
	}
	before := f.last
	do(s, s.say, "a", "new")
	f.want(`patch [{"op":"add","path":"/20","value":"new"}]`)
	s.follow("/patched/a", "Last-Event-ID", before).want(`patch [{"op":"add","path":"/20","value":"new"}]`)
	if whole := s.follow("/rooms/a").next(); !strings.HasSuffix(whole, `"new"]`) {
		t.Errorf("without Patches: got %q, want the whole answer", whole)
	}
}

func TestOpenAPIMarksStreams(t *testing.T) {
	doc, err := newStage(t).mux.Document()
	if err != nil || strings.Count(string(doc), `"text/event-stream"`) != 1 {
		t.Errorf("got %s, %v, want one stream", doc, err)
	}
}

func TestStreamRequestErrorStatuses(t *testing.T) {
	s := newStage(t)
	for _, tt := range []struct {
		path, header, value string
		status              int
	}{
		{"/rooms/a", "Sec-Fetch-Site", "cross-site", http.StatusForbidden},
		{"/rooms/a/lines", "Sec-Fetch-Site", "cross-site", http.StatusForbidden},
		{"/rooms/a/lines", "Origin", "https://evil.example", http.StatusForbidden},
		{"/rooms/a/lines", "Sec-Fetch-Site", "same-origin", http.StatusOK},
		{"/mine", "X-None", "x", http.StatusUnauthorized},
		{"/rooms/%00/lines", "X-None", "x", http.StatusBadRequest},
		{"/orders/none", "X-None", "x", http.StatusNotFound},
		{"/changes", "X-None", "x", http.StatusInternalServerError},
	} {
		resp, cancel := s.get(tt.path, tt.header, tt.value)
		if resp.StatusCode != tt.status {
			body, _ := io.ReadAll(resp.Body)
			t.Errorf("%s with %s %s: got %d %s, want %d", tt.path, tt.header, tt.value, resp.StatusCode, body, tt.status)
		}
		cancel()
		_ = resp.Body.Close()
	}
}

func TestClosedStreamsReleaseResources(t *testing.T) {
	slowtest.Skip(t)
	s := newStage(t)
	var all []*follower
	for i := range 50 {
		for _, path := range []string{"/mine", fmt.Sprint("/rooms/", i), fmt.Sprint("/rooms/", i, "/lines?name=x")} {
			all = append(all, s.follow(path, "Authorization", "Basic YW5uYTo="))
		}
	}

	running := func() string {
		var text strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&text, 1)
		return text.String()
	}
	const code = "holdfast/api.("
	if !strings.Contains(running(), code) {
		t.Fatal("no goroutine of the package runs while it has followers")
	}

	for _, f := range all {
		f.next()
		f.close()
	}
	for deadline := time.After(waittest.Limit(t)); strings.Contains(running(), code); {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-deadline:
			t.Fatalf("all clients have left, and these go on:\n%s", running())
		}
	}
}
