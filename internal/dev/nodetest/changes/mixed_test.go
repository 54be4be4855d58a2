package changes_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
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
