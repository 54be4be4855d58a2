package changes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// join starts node i of a cluster, which node 0 forms. The node runs until stop is called.
func (w *world) join(i int, cfg holdfast.Config) (stop func(), err error) {
	n, err := w.startMember(i, cfg)
	if err != nil {
		return func() {}, err
	}
	return func() { check(n.Shutdown(w.Context())) }, nil
}

// startMember is like join, but returns the node.
func (w *world) startMember(i int, cfg holdfast.Config) (*holdfast.Node, error) {
	const firstPort = 7000
	cfg.Journal, cfg.Logger = w.store, slog.New(slog.DiscardHandler)
	cfg.Host, cfg.ManagementPort, cfg.ClusterPort = "127.0.0.1", firstPort+2*i, firstPort+2*i+1
	if i > 0 {
		cfg.Discovery = must(static.Parse(fmt.Sprint("127.0.0.1:", firstPort), fmt.Sprint("127.0.0.1:", cfg.ManagementPort)))
	}

	return holdfast.Start(w.lan.On(w.Context()), cfg)
}

// A release is compared with the serving one, although another one has joined later and left again.
func TestReferenceAfterRemoval(t *testing.T) {
	for name, tt := range map[string]struct {
		serving, removed holdfast.Config
		exit             int
	}{
		"hotfix after a canary":    {walletsOf[withoutMemo](), walletsOf[money](), 0},
		"rename after an old node": {walletsOf[money](), walletsOf[withoutMemo](), 13},
	} {
		inWorld(t, func(w *world) {
			defer must(w.join(0, tt.serving))()
			must(w.join(1, tt.removed))()
			time.Sleep(20 * time.Second)

			stop, err := w.join(2, walletsOf[memoThenChannel]())
			defer stop()
			if holdfast.ExitCode(err) != tt.exit {
				w.Errorf("%s: got %v, want the exit code %d", name, err, tt.exit)
			}
		})
	}
}

// Workers that only call a type may have been built with different versions of it. Its hosts and readers may not.
func TestCallersWithSameRole(t *testing.T) {
	first, second := persistence.NewState[money]("wallet"), persistence.NewState[memoThenChannel]("wallet")
	first.Role, second.Role = "host", "host"
	persistence.Query(first, "read", func(m money, _ int) (int64, error) { return m.Amount, nil })
	persistence.Query(second, "read", func(m memoThenChannel, _ int) (int64, error) { return m.Amount, nil })
	reader := projection.React("mail", second, projection.FromNow(),
		func(context.Context, sharding.Router, projection.Envelope[memoThenChannel]) error { return nil })

	for _, tt := range []struct {
		role string
		next holdfast.Config
		exit int
	}{{"worker", release(second), 0}, {"worker", release(second, reader), 13}, {"host", release(second), 13}} {
		inWorld(t, func(w *world) {
			previous := release(first)
			previous.Roles, tt.next.Roles = []string{tt.role}, []string{tt.role}
			w.deploy(previous, nil)

			if err := w.try(tt.next, nil); holdfast.ExitCode(err) != tt.exit {
				w.Errorf("a %s with %d types: got %v, want the exit code %d", tt.role, len(tt.next.Entities), err, tt.exit)
			} else if err == nil {
				w.wantLog("may have been renamed")
			}
		})
	}
}

// The owner runs a request with unknown fields, and logs each of them once, up to a limit.
func TestUnknownRequestFields(t *testing.T) {
	before, after := persistence.NewState[int64]("wallet"), persistence.NewState[int64]("wallet")
	reply, methods := func(sum int64) int64 { return sum }, map[string]sharding.Method[map[string]int, int64]{}
	for _, name := range []string{"known", "renamed", "many", "step"} {
		persistence.Update(before, name, func(sum int64, q tipOnly) (int64, error) { return sum + q.Amount, nil }, reply)
		methods[name] = persistence.Update(after, name, func(sum int64, _ map[string]int) (int64, error) { return sum + 1, nil }, reply)
	}

	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	runs := 0
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Logger: logger, Entities: []sharding.Entity{before}}, func(c *holdfasttest.Cluster) {
		runs++
		c.Replace(0, after)
		time.Sleep(20 * time.Second)

		ctx, n := c.Context(), c.Node(0)
		for i := range 100 {
			id := fmt.Sprint(i)
			must(methods["known"].Ask(ctx, n, id, map[string]int{"amount": 1, "tip": 1}))
			must(methods["renamed"].Ask(ctx, n, id, map[string]int{"amount": 1, "gratuity": 1}))
			must(methods["many"].Ask(ctx, n, id, map[string]int{"amount": 1, "extra" + id: 1}))
			check(persistence.Transact(ctx, n, methods["step"].On(id, map[string]int{"amount": 1, "gratuity": 1}, nil)))
		}
	})

	for text, want := range map[string]int{"method=known": 0, "method=renamed field=gratuity": 1, "method=step field=gratuity": 1, "method=many": 16} {
		if got := strings.Count(log.String(), text); got != want*runs {
			t.Errorf("got %d warnings with %q, want %d", got, text, want*runs)
		}
	}
}

// subscribers drops the addresses that have opted out when it is decoded.
type subscribers map[string]string

func (s *subscribers) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*map[string]string)(s))
	maps.DeleteFunc(*s, func(_, status string) bool { return status == "out" })
	return err
}

// A map entry that the owner drops looks like an unknown field, but its key may be personal data.
func TestUnknownRequestFieldsOmitKeys(t *testing.T) {
	type mailing struct{ To subscribers }
	before, after := sharding.NewType[int]("list"), sharding.NewType[int]("list")
	sharding.Handle(before, "send", func(*int, mailing) (int, error) { return 0, nil })
	send := sharding.Handle(after, "send", func(*int, map[string]map[string]string) (int, error) { return 0, nil })

	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	cfg := holdfasttest.Config{Runs: 1, Nodes: 2, Logger: logger, Entities: []sharding.Entity{before}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		c.Replace(0, after)
		time.Sleep(20 * time.Second)

		newer := map[string]map[string]string{"To": {"anna": "out"}, "Subject": {"en": "News"}}
		for i := range 100 {
			must(send.Ask(c.Context(), c.Node(0), fmt.Sprint(i), newer))
		}
	})

	if got := log.String(); !strings.Contains(got, "field=Subject") || strings.Contains(got, "anna") {
		t.Errorf("got the log %s, want a warning about Subject without the map's key", got)
	}
}
