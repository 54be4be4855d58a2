package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// metered counts the requests to the fake provider.
type metered struct {
	fake

	mu                      sync.Mutex
	requests, running, peak int
}

func (m *metered) Complete(ctx context.Context, notes []string, messages []Message, write func(string)) (*Call, error) {
	m.mu.Lock()
	m.requests, m.running, m.peak = m.requests+1, m.running+1, max(m.peak, m.running+1)
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.running--
	}()
	return m.fake.Complete(ctx, notes, messages, write)
}

// service is the program in a simulated cluster.
type service struct {
	*holdfasttest.Cluster

	provider *metered
}

func simulate(t *testing.T, nodes int, f func(s service), more ...sharding.Entity) {
	simulateWith(t, holdfasttest.Config{Nodes: nodes, Entities: more}, f)
}

func simulateWith(t *testing.T, cfg holdfasttest.Config, f func(s service)) {
	provider := &metered{}
	model = provider
	cfg.Runs, cfg.Entities, cfg.Handler = 1, append(entities(), cfg.Entities...), routes
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) { f(service{c, provider}) })
}

// do sends a request as a user such as "anna@acme", checks the status, and returns the body.
func (s service) do(who, route, body string, want int, header ...string) string {
	s.Helper()
	user, tenant, _ := strings.Cut(who, "@")
	method, path, _ := strings.Cut(route, " ")
	r, _ := http.NewRequestWithContext(s.Context(), method, "http://agents"+path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token(tenant, user))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}

	resp, err := s.Client().Do(r)
	if err != nil {
		s.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != want {
		s.Fatalf("%s by %s: got %s %s, want %d", route, who, resp.Status, text, want)
	}
	return string(text)
}

// say sends a message as Anna, and returns the name of its turn.
func (s service) say(session, text string, header ...string) string {
	s.Helper()
	var r Receipt
	if err := json.Unmarshal([]byte(s.do("anna@acme", "POST /sessions/"+session+"/messages", fmt.Sprintf(`{"text":%q}`, text), http.StatusOK, header...)), &r); err != nil {
		s.Fatal(err)
	}
	return r.Turn
}

// until returns one of Anna's sessions once it satisfies a condition.
func (s service) until(session string, condition func(Session) bool) (got Session) {
	s.Helper()
	for range 1000 {
		var err error
		if got, err = readSession.Ask(s.Context(), s, "acme/anna/"+session, struct{}{}); err == nil && condition(got) {
			return got
		}
		time.Sleep(500 * time.Millisecond)
	}
	s.Fatalf("session %s remains %+v", session, got)
	return got
}

func finished(s Session) bool { return s.Turn == "" }
func pending(s Session) bool  { return s.Pending }

func (s service) wantTotals(requests, credits int) {
	s.Helper()
	plan, err := readAccount.Ask(s.Context(), s, "acme/account", struct{}{})
	s.provider.mu.Lock()
	defer s.provider.mu.Unlock()
	if err != nil || plan.Credits != credits || s.provider.requests != requests {
		s.Errorf("got %d requests, %d credits and %v, want %d and %d", s.provider.requests, plan.Credits, err, requests, credits)
	}
}

// counted returns the fake provider's reply of a given length.
func counted(d time.Duration) string {
	var text strings.Builder
	text.WriteString("[Fake reply]")
	for n := range int(d / fakePause) {
		fmt.Fprint(&text, " ", n+1)
	}
	return text.String()
}

// The other tests count the provider's requests, so only this test and the next retry every function.
func TestTurnWithStrictRetries(t *testing.T) {
	simulateWith(t, holdfasttest.Config{Nodes: 1, StrictRetries: true}, func(s service) {
		s.say("a", "1s", "Idempotency-Key", "1")
		if got, want := s.until("a", finished).Messages, counted(time.Second); len(got) != 2 || got[1].Text != want {
			s.Errorf("got the messages %+v, want the question and %q", got, want)
		}
		s.wantTotals(2, trialCredits-price)
	})
}

// A user buys credits, approves a tool call, and is erased.
func TestAccountWithStrictRetries(t *testing.T) {
	simulateWith(t, holdfasttest.Config{Nodes: 1, StrictRetries: true}, func(s service) {
		const key = "Idempotency-Key"
		s.do("admin@acme", "POST /account/plan", `{"credits":10,"limit":3}`, http.StatusOK, key, "plan")
		s.say("a", "remember that I like tea", key, "message")
		s.until("a", pending)
		s.do("anna@acme", "POST /sessions/a/approval", `{"approved":true}`, http.StatusNoContent, key, "approval")
		if got := s.until("a", finished).Messages; !strings.HasSuffix(got[len(got)-1].Text, "Notes about you: 1.") {
			s.Errorf("got %+v, want one note", got)
		}
		s.wantTotals(4, trialCredits+10-price)

		s.do("anna@acme", "DELETE /me", "", http.StatusNoContent, key, "erasure")
		if n, err := erasures.Wait(s.Context(), s, "acme/anna"); err != nil || n != 1 {
			s.Errorf("got %d erased sessions, %v, want 1", n, err)
		}
	})
}

func TestReplyContinuesThroughUpdate(t *testing.T) {
	simulate(t, 3, func(s service) {
		s.do("admin@acme", "POST /account/plan", `{"limit":4}`, http.StatusOK)
		var followers []*holdfasttest.Follower
		for i := range 4 {
			followers = append(followers, s.Follow("/turns/"+s.say(fmt.Sprint(i), "8s")+"/tokens?access_token="+token("acme", "anna")))
		}

		time.Sleep(2 * time.Second)
		s.Replace(0)
		for i, f := range followers {
			f.Await(func(e holdfasttest.Event) bool { return e.Name == "end" })
			var shown strings.Builder
			for _, e := range f.Events() {
				var list []Token
				_ = json.Unmarshal([]byte(e.Data), &list) // other events have no list
				for _, token := range list {
					shown.WriteString(token.Text)
				}
			}
			if stored, want := s.until(fmt.Sprint(i), finished).Messages[1].Text, counted(8*time.Second); shown.String() != want || stored != want {
				s.Errorf("got the stream %q and the message %q, want %q", &shown, stored, want)
			}
		}
		s.wantTotals(4, trialCredits-4*price)
	})
}

func TestCreditsAndLimit(t *testing.T) {
	simulate(t, 1, func(s service) {
		s.do("anna@acme", "POST /account/plan", `{"credits":10,"limit":3}`, http.StatusForbidden)
		s.do("admin@acme", "POST /account/plan", `{"credits":10,"limit":3}`, http.StatusOK)
		for i := range 11 {
			key := []string{"Idempotency-Key", fmt.Sprint(i)}
			if first, second := s.say(fmt.Sprint(i), "2s", key...), s.say(fmt.Sprint(i), "2s", key...); first != second {
				s.Errorf("a repeated request has started the turns %s and %s", first, second)
			}
		}

		s.do("anna@acme", "POST /sessions/unpaid/messages", `{"text":"2s"}`, http.StatusPaymentRequired)
		for i := range 11 {
			s.until(fmt.Sprint(i), finished)
		}
		s.wantTotals(11, 0)
		if got := s.until("unpaid", finished); got.Count != 0 || s.provider.peak != 3 {
			s.Errorf("got the unpaid session %+v and %d concurrent requests, want no message and 3", got, s.provider.peak)
		}
	})
}

func TestFailedAndStoppedTurns(t *testing.T) {
	simulate(t, 1, func(s service) {
		s.say("broken", "fail")
		turn := s.say("long", "60s")
		for _, stranger := range []string{"ben@acme", "anna@globex"} {
			s.do(stranger, "GET /turns/"+turn+"/tokens", "", http.StatusNotFound)
			s.do(stranger, "POST /sessions/long/stop", "{}", http.StatusConflict)
		}
		time.Sleep(time.Second)
		s.do("anna@acme", "POST /sessions/long/stop", "{}", http.StatusNoContent)
		if got := s.until("long", finished).Messages; len(got) != 3 || !strings.HasPrefix(got[1].Text, counted(time.Second/2)) || got[2].Text != "stopped" {
			s.Errorf("got %+v, want the start of the reply and the status", got)
		}
		if got := s.until("broken", finished).Messages; len(got) != 2 || got[1].Text != "failed" {
			s.Errorf("got %+v, want only the status", got)
		}
		s.wantTotals(1+maxAttempts, trialCredits-price)
	})
}

func TestToolRequiresApproval(t *testing.T) {
	simulate(t, 1, func(s service) {
		for i, want := range []string{"[Fake reply] The user has denied the call. Notes about you: 0.", "[Fake reply] The note was saved. Notes about you: 1."} {
			decision := fmt.Sprintf(`{"approved":%v}`, i == 1)
			s.do("anna@acme", "POST /sessions/a/approval", decision, http.StatusConflict)
			s.say("a", "remember that I like tea")
			s.until("a", pending)
			s.do("anna@acme", "POST /sessions/a/approval", decision, http.StatusNoContent)
			s.do("anna@acme", "POST /sessions/a/approval", decision, http.StatusConflict)
			if got := s.until("a", finished).Messages; got[len(got)-1].Text != want {
				s.Errorf("got %+v, want %q at the end", got, want)
			}
		}
	})
}

func TestSessionStateIsLimited(t *testing.T) {
	var h history
	for range 300 {
		h = h.apply(said{Message{Role: "assistant", Text: strings.Repeat("<", 8000)}})
	}
	if text, err := json.Marshal(h); err != nil || len(text) > window+1000 || len(text) < window/2 || h.Session.Count != 300 {
		t.Errorf("got %d bytes for %d messages, %v, want about %d", len(text), h.Session.Count, err, window)
	}
}

func newListing(t *testing.T) sharding.Entity {
	var err error
	if db, err = sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return listing(projection.SQLite(db))
}

func TestErasureLeavesNothing(t *testing.T) {
	simulate(t, 1, func(s service) {
		const private = "anna@example.com"
		names := []string{s.say("noted", "remember "+private)}
		s.until("noted", pending)
		s.do("anna@acme", "POST /sessions/noted/approval", `{"approved":true}`, http.StatusNoContent)
		s.until("noted", finished)
		names = append(names, s.say("noted", "remember "+private), s.say("running", private+" 60s"))
		time.Sleep(2 * time.Second)
		if own, other := s.do("anna@acme", "GET /sessions", "", http.StatusOK), s.do("ben@acme", "GET /sessions", "", http.StatusOK); !strings.Contains(own, "needs approval") || strings.Contains(other, private) {
			s.Errorf("Anna's list is %s and Ben's is %s", own, other)
		}

		s.do("anna@acme", "DELETE /me", "", http.StatusNoContent)
		if n, err := erasures.Wait(s.Context(), s, "acme/anna"); err != nil || n != 2 {
			s.Fatalf("got %d erased sessions, %v, want 2", n, err)
		}
		time.Sleep(5 * time.Second)
		if places := persistencetest.Find(s, private, s.Journal(), db); len(places) > 0 {
			s.Errorf("the address is still in %q", places)
		}

		for _, turn := range names {
			if _, err := tokens.Read(s.Context(), s, turns, "acme/anna/"+turn, workflow.Position{}); !errors.Is(err, workflow.ErrNotFound) {
				s.Errorf("reading the stream of a turn: got %v, want ErrNotFound", err)
			}
		}
		s.do("anna@acme", "POST /sessions/new/messages", `{"text":"hello"}`, http.StatusGone)
	}, newListing(t))
}

func TestIdleSessionsAreErased(t *testing.T) {
	simulate(t, 1, func(s service) {
		s.say("idle", "1s")
		s.say("recent", "1s")
		time.Sleep(3 * time.Second)
		if _, err := db.ExecContext(s.Context(), `UPDATE summaries SET updated = updated - $1 WHERE name = 'idle'`, int64(keepIdle.Seconds())+60); err != nil {
			s.Fatal(err)
		}
		s.until("idle", func(s Session) bool { return s.Erased })
		time.Sleep(2 * time.Second)
		if got := s.do("anna@acme", "GET /sessions", "", http.StatusOK); strings.Contains(got, "idle") || !strings.Contains(got, "recent") {
			s.Errorf("got %s, want only the recent session", got)
		}
	}, newListing(t), nightly("* * * * *"))
}
