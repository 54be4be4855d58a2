package disaster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestNodeOnCopyIsRejected(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		live, subs := newPrimary(), newSubscriptions(newProvider(t))
		first := start(t, l, config(live, subs.Type))
		peers, err := static.Parse(first.ManagementAddr())
		check(t, err)
		joiner := config(live.backUp(), subs.Type)
		joiner.Discovery, joiner.Bootstrap.JoinOnly = peers, true
		time.Sleep(2 * time.Second)
		if _, err := tryStart(t, l, joiner); holdfast.ExitCode(err) != 13 || !strings.Contains(err.Error(), "different copies of one store") {
			t.Errorf("got %v, want a rejection with exit code 13", err)
		}
		joiner.Journal = live
		start(t, l, joiner)
	})
}

// The restore is reported with its period, also by a store that was filled from an export, until it is acknowledged.
func TestRestoreIsReported(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		store, imported, subs := memory.New(), memory.New(), newSubscriptions(newProvider(t))
		if loss, err := mark.ReadLoss(t.Context(), restored(t, store)); loss.Open() || err != nil {
			t.Errorf("got %+v, %v for an empty store, want no record", loss, err)
		}
		finish(t, start(t, l, config(store, subs.Type)))
		var file bytes.Buffer
		_, err := archive.Export(t.Context(), restored(t, store), &file, archive.Options{})
		check(t, err)
		_, err = archive.Import(t.Context(), &file, imported, archive.Options{})
		check(t, err)
		node := start(t, l, config(imported, subs.Type))
		if p, _ := problem(t, node, problems.CommitsLost); !strings.Contains(p.What, "was restored") {
			t.Errorf("got %q, want a report of the restore", p.What)
		}

		_, err = mark.Acknowledge(t.Context(), imported)
		check(t, err)
		time.Sleep(10 * time.Second)
		if got := node.Problems(t.Context()).Problems; len(got) > 0 {
			t.Errorf("got %v after the acknowledgment", got)
		}
	})
}

func TestStatusOfWaitingNode(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		store, ports := memory.New(), l.Ports(t, 2)
		voter := fmt.Sprint("a@127.0.0.1:", ports[0])
		_, _, err := store.SwapClaim(t.Context(), "shop", 0, journal.Claim{Generation: 1, Owner: voter + " lease 1m0s", Voters: []string{voter}})
		check(t, err)
		cfg := config(store, newSubscriptions(newProvider(t)).Type)
		cfg.ManagementPort, cfg.Bootstrap.JoinOnly = ports[1], true
		cfg.Discovery, err = static.Parse(fmt.Sprint("127.0.0.1:", ports[1]))
		check(t, err)
		starting, stop := context.WithCancel(l.On(t.Context()))
		done := make(chan error)
		go func() { _, err := holdfast.Start(starting, cfg); done <- err }()
		defer func() { stop(); <-done }() //nolint:errcheck // the start is canceled

		time.Sleep(20 * time.Second)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/cluster/problems", ports[1]), http.NoBody)
		check(t, err)
		response, err := l.Client().Do(request)
		check(t, err)
		body, err := io.ReadAll(response.Body)
		check(t, errors.Join(err, response.Body.Close()))
		if text := string(body); strings.Contains(text, "All is well") || !strings.Contains(text, "serves nothing yet: ") {
			t.Errorf("got %s, want the reason for the wait", text)
		}
	})
}

func TestStatusCountsWorkflowsOfAllNodes(t *testing.T) {
	fail := func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, w, "send", func(context.Context) (int, error) { return 0, errors.New("wrong URL") })
	}
	blocked, retrying := workflow.New("payout", fail), workflow.New("mail", fail)
	blocked.Attempts = 1
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{blocked, retrying}}, func(c *holdfasttest.Cluster) {
		for i := range 90 {
			if err := errors.Join(blocked.Start(c.Context(), c, fmt.Sprint(i), i), retrying.Start(c.Context(), c, fmt.Sprint(i), i)); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		got := map[problems.Kind]string{}
		for _, p := range c.Node(0).Problems(c.Context()).Problems {
			got[p.Kind] = p.What
		}
		if !strings.HasPrefix(got[problems.FlowBlocked], "90 workflows") || !strings.HasPrefix(got[problems.StepFailing], "90 workflows") {
			c.Errorf("got %q, want 90 blocked and 90 retrying workflows", got)
		}
	})
}

// A view that is built again after a move lacks the events that KeepEvents has deleted. It becomes active because there is
// no other version, but is reported.
func TestIncompleteViewIsReportedAfterMove(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		source, target := memory.New(), memory.New()
		counters := persistence.NewType("counter", func(n, more int) int { return n + more })
		counters.Shards, counters.KeepEvents, counters.SnapshotEvery = 2, time.Second, 4
		add := persistence.Handle(counters, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(n int) int { return n })
		node := start(t, l, config(source, counters))
		for range 10 {
			ask(t, add, node, "1", 1)
			time.Sleep(2 * time.Second)
		}

		finish(t, node)
		_, err := archive.Move(t.Context(), source, target, archive.MoveOptions{})
		check(t, err)
		view := projection.New(projection.Config[int, projection.NoTx]{
			Name: "rows", Source: counters, View: projection.Idempotent(nil),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[int]) error { return nil },
		})
		node = start(t, l, config(target, counters, view))
		time.Sleep(30 * time.Second)
		if _, found := problem(t, node, problems.ViewIncomplete); !found {
			t.Errorf("got %v, want view-incomplete", node.Problems(t.Context()).Problems)
		}
	})
}
