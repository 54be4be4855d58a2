package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// failureLog collects the lines of a logger.
type failureLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *failureLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *failureLog) matching(text string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			found = append(found, line)
		}
	}
	return found
}

// newNotices returns a workflow type that behaves as its ID describes, and the erasable type that it calls.
func newNotices() (*workflow.Type[string, int], sharding.Entity) {
	declined, expired := sharding.Reject("declined"), workflow.Permanent(errors.New("status 401"))
	people, same := persistence.NewState[int]("person"), func(n int) int { return n }
	persistence.Erase(people, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, same)
	repay := persistence.Update(people, "repay", func(int, int) (int, error) {
		return 0, fmt.Errorf("%w: private name", declined)
	}, same)

	return workflow.New("notice", func(ctx context.Context, w *workflow.Run, input string) (int, error) {
		step := func(ctx context.Context, result error) error {
			_, err := workflow.Step(ctx, w, "send", func(context.Context) (int, error) { return 0, result })
			return err
		}
		switch id := w.ID(); {
		case id == "expired":
			return 0, step(ctx, expired)
		case id == "plain":
			return 0, errors.New("no address")
		case id == "rejected":
			return 0, step(ctx, declined)
		case id == "outage":
			return 0, step(ctx, errors.New("status 503"))
		case id == "refund":
			return 0, errors.Join(declined, step(w.Always(ctx), expired))
		case id == "erasable":
			return repay.Ask(w.Always(ctx), w, "p", 1)
		case id == "again" && input != "":
			_ = step(w.Always(ctx), expired)
			return 0, workflow.Again("")
		case id == "again", id == "slept":
			return 0, w.Sleep(w.Always(ctx), time.Second)
		}

		err := w.Sleep(ctx, time.Hour)
		switch w.ID() {
		case "canceled-plain":
			return 0, errors.New("stopped")
		case "canceled-expired", "erased":
			return 0, step(context.WithoutCancel(ctx), expired)
		}
		return 0, err
	}), people
}

func TestFailuresAreLoggedAndCounted(t *testing.T) {
	const failed, compensation = `"workflow failed"`, `"compensation of a workflow failed"`
	cases := map[string]struct {
		lines          int
		message, cause string
	}{
		"expired":          {1, failed, "status 401"},
		"plain":            {1, failed, "no address"},
		"canceled-expired": {1, failed, "status 401"},
		"erased":           {1, failed, "error=workflow-failed"},
		"refund":           {1, compensation, `step="step send" error="status 401"`},
		"again":            {1, compensation, "status 401"},
		"erasable":         {1, compensation, "error=declined"},
		"outage":           {2, "attempt of a workflow's step failed", "status 503"},
		"rejected":         {},
		"slept":            {},
		"canceled":         {},
		"canceled-plain":   {},
		"terminated":       {},
	}

	var log failureLog
	notices, people := newNotices()
	notices.Backoff = 5 * time.Second
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{notices, people}, Logger: logger}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		log.mu.Lock()
		log.lines = nil // discard the lines of an earlier seed
		log.mu.Unlock()

		ctx := c.Context()
		var err error
		for id := range cases {
			err = errors.Join(err, notices.Start(ctx, c, id, "private input"))
		}
		time.Sleep(time.Second)
		for _, id := range []string{"canceled", "canceled-plain", "canceled-expired"} {
			err = errors.Join(err, notices.Cancel(ctx, c, id, "test"))
		}
		err = errors.Join(err, notices.Terminate(ctx, c, "terminated", "test"), notices.Erase(ctx, c, "erased", "test"))
		if err != nil {
			c.Fatal(err)
		}
		time.Sleep(90 * time.Second)

		if page, err := notices.List(ctx, c, []string{"any"}, workflow.Query{}); page.Failed != 4 {
			c.Errorf("got %d failures, %v, want 4", page.Failed, err)
		}
		if s, err := notices.Status(ctx, c, "slept"); err != nil || len(s.NotUndone) > 0 {
			c.Errorf("got the failed compensations %v, %v after a sleep, want none", s.NotUndone, err)
		}
	})

	for id, want := range cases {
		got := log.matching("entity_id=" + id + " ")
		text := strings.Join(got, "")
		if len(got) != want.lines || !strings.Contains(text, want.message) || !strings.Contains(text, want.cause) {
			t.Errorf("%s: got %q, want %+v", id, got, want)
		}
	}
	if got := log.matching("private"); len(got) > 0 {
		t.Errorf("got personal data in the log: %q", got)
	}

	template, err := os.ReadFile("../deploy/ecs/service.yaml")
	for _, message := range []string{failed, compensation} {
		if !strings.Contains(string(template), "FilterPattern: '"+message) {
			t.Errorf("the ECS template has no filter for %s (%v)", message, err)
		}
	}
}

// No log line has the path of a URL, however the step fails. The function still receives the whole error.
func TestLogOmitsPathOfURL(t *testing.T) {
	broken := &url.Error{Op: "Get", URL: "https://chat.test/SECRET?key=SECRET", Err: io.EOF}
	calls := workflow.New("call", func(ctx context.Context, w *workflow.Run, _ struct{}) (int, error) {
		option, failure := workflow.GiveUpAfter(2), error(broken)
		switch w.ID() {
		case "permanent", "function-panic":
			failure = workflow.Permanent(broken)
		case "flattened":
			failure = errors.New(broken.Error())
		case "compensation":
			ctx = w.Always(ctx)
		case "blocked":
			option = workflow.Attempts(2)
		}

		_, err := workflow.Step(ctx, w, "send", func(context.Context) (int, error) {
			if w.ID() == "panic" {
				panic(failure)
			}
			return 0, failure
		}, option)
		if w.ID() == "permanent" && (!errors.Is(err, broken) || !errors.Is(err, io.EOF)) {
			t.Errorf("got %v, want an error that matches its causes", err)
		}
		if w.ID() == "function-panic" {
			panic(err)
		}
		return 0, err
	})

	var log failureLog
	ids := []string{"given-up", "permanent", "flattened", "compensation", "blocked", "panic", "function-panic"}
	logger := slog.New(slog.NewTextHandler(&log, nil))
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{calls}, Logger: logger}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for _, id := range ids {
			if err := calls.Start(c.Context(), c, id, struct{}{}); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(5 * time.Minute)
	})

	if got := log.matching("SECRET"); len(got) > 0 {
		t.Errorf("got the credential in the log: %q", got)
	}
	for _, id := range ids {
		if got := log.matching("entity_id=" + id + " "); !strings.Contains(strings.Join(got, ""), "chat.test") {
			t.Errorf("%s: got %q, want a line with the host", id, got)
		}
	}
}

// The tenant check rejects a call because of a mistake in the program, so that is not an expected result.
func TestOtherTenantIsUnexpectedFailure(t *testing.T) {
	ledgers := persistence.NewState[int]("ledger")
	book := persistence.Update(ledgers, "book", func(sum, n int) (int, error) { return sum + n, nil },
		func(sum int) int { return sum })
	orders := workflow.New("order", func(ctx context.Context, w *workflow.Run, kind string) (int, error) {
		if kind == "canceled" {
			_ = w.Sleep(ctx, time.Hour)
		}
		sum, err := book.Ask(context.WithoutCancel(ctx), w, "fees", 1)
		if kind == "handled" {
			return 0, sharding.Reject("no-fees")
		}
		return sum, err
	})
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme"}, nil }
		api.HandleFunc(m, "POST /{id}", func(ctx context.Context, r sharding.Router, id, kind string) (int, error) {
			return 0, orders.Start(ctx, r, id, kind)
		})
		return m
	}

	var log failureLog
	want := map[string]bool{"returned": true, "canceled": true, "handled": false}
	cfg := holdfasttest.Config{
		Runs: 1, Nodes: 1, Entities: []sharding.Entity{ledgers, orders}, Handler: routes,
		Logger:    slog.New(slog.NewTextHandler(&log, nil)),
		Configure: func(_ int, c *holdfast.Config) { c.StrictTenants = true },
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for kind := range want {
			body := strings.NewReader(`"` + kind + `"`)
			r, err := http.NewRequestWithContext(c.Context(), http.MethodPost, "http://shop/"+kind, body)
			if err != nil {
				c.Fatal(err)
			}
			resp, err := c.Client().Do(r)
			if err != nil {
				c.Fatal(err)
			}
			_ = resp.Body.Close()
		}
		if err := orders.Cancel(c.Context(), c, "acme/canceled", "test"); err != nil {
			c.Fatal(err)
		}

		time.Sleep(time.Minute)
		if page, err := orders.List(c.Context(), c, []string{"any"}, workflow.Query{}); page.Failed != 2 {
			c.Errorf("got %d failures, %v, want 2", page.Failed, err)
		}
	})

	lines := strings.Join(log.matching(`"workflow failed"`), "")
	for kind, logged := range want {
		if strings.Contains(lines, "acme/"+kind) != logged {
			t.Errorf("%s: got the lines %q, want logged = %v", kind, lines, logged)
		}
	}
}

// The history of a round is deleted by Again, so its failed compensation must be reported at that time.
func TestFailedCompensationBeforeAgain(t *testing.T) {
	plans := workflow.New("plan", func(ctx context.Context, w *workflow.Run, month int) (int, error) {
		if month > 1 {
			return 0, w.Sleep(ctx, 720*time.Hour)
		}
		_, _ = workflow.Step(w.Always(ctx), w, "refund", func(context.Context) (int, error) { return 0, sharding.Reject("card-closed") })
		return 0, workflow.Again(month + 1)
	})
	holdfasttest.Run(t, holdfasttest.Config{Nodes: 1, Runs: 1, Entities: []sharding.Entity{plans}}, func(c *holdfasttest.Cluster) {
		if err := plans.Start(c.Context(), c, "1", 1); err != nil {
			c.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := fmt.Sprint(c.Node(0).Problems(c.Context())); !strings.Contains(got, "compensat") {
			c.Errorf("got the problems %s, want one about the compensation", got)
		}
	})
}
