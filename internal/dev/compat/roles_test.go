//go:build compat

package compat

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	nodeapi "github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const asBackEnd, asFrontEnd = "--roles=backend", "--roles=web"

// TestRolesSideBySide updates four front ends and three back ends from the latest release, and rolls them back. No
// request may fail.
func TestRolesSideBySide(t *testing.T) {
	before, now := serviceOf(t, latest(t).checkout(t), "tiers"), buildtest.Program(t, "internal/dev/compat/tiers")
	f := newTiers(t, "roles")
	roles := []string{asFrontEnd, asFrontEnd, asFrontEnd, asFrontEnd, asBackEnd, asBackEnd, asBackEnd}
	for _, role := range roles {
		f.start(before, role, "--app-version=1")
	}

	f.awaitBackEndVotes()
	defer f.deposit()()
	for _, role := range roles {
		f.start(now, role, "--app-version=2")
		f.stopFirst("update")
	}

	f.awaitBackEndVotes()
	for _, role := range roles {
		f.start(before, role, "--app-version=1")
		f.stopFirst("rollback")
	}
}

// TestVersionsSideBySide updates six nodes to a higher app version, starting new nodes first, and rolls them back,
// stopping nodes first.
func TestVersionsSideBySide(t *testing.T) {
	const nodes, share = 6, 10
	program, f := buildtest.Program(t, "internal/dev/compat/tiers"), newTiers(t, "versions")
	for range nodes {
		f.start(program, asBackEnd, "--app-version=1")
	}

	var before []int
	waittest.Until(t, "equal shares", func() bool {
		var most int
		before, most = f.shards()
		return most == share
	})
	defer f.deposit()()

	for range nodes {
		f.start(program, asBackEnd, "--app-version=2")
		f.stopFirst("update")
	}
	after, _ := f.shards()
	for shard := range after {
		if got := after[shard] - before[shard]; got != 1 {
			t.Errorf("shard %d moved %d times in the update, want once", shard, got)
		}
	}

	for i := range nodes {
		f.stopFirst("rollback")
		_, most := f.shards()
		t.Logf("after %d nodes have stopped, the largest share is %d of %d shards", i+1, most, nodes*share)
		if most > 2*share {
			t.Errorf("got %d shards on one node, want at most %d", most, 2*share)
		}
		f.start(program, asBackEnd, "--app-version=1")
	}
}

// tiers is a fleet of the program in the directory tiers.
type tiers struct{ *fleet }

func newTiers(t *testing.T, name string) tiers {
	f := newFleet(t, "--store="+database(t, name))
	f.own = func(port int, contacts string) []string { return serveFlags(port, contacts)[1:] } // start passes the command
	f.ports = porttest.Ports(t, 3*8)
	return tiers{f}
}

func (f tiers) start(program, role, version string) { f.fleet.start(program, "serve", role, version) }

func (f tiers) get(path string, v any) error {
	return nodeapi.Get(f.t.Context(), fmt.Sprint("127.0.0.1:", f.nodes[0].port), path, v)
}

func (f tiers) awaitBackEndVotes() {
	const want = 3
	waittest.Until(f.t, fmt.Sprint(want, " of 5 votes on back ends"), func() bool {
		var list httpapi.MemberList
		if f.get("/cluster/members", &list) != nil || list.VotersDerived {
			return false
		}
		voters := slices.DeleteFunc(list.Members, func(m httpapi.MemberEntry) bool { return !m.Voter })
		return len(voters) == 5 && len(slices.DeleteFunc(voters, func(m httpapi.MemberEntry) bool { return m.Roles[0] != "backend" })) == want
	})
}

// shards waits until no shard of the rooms is moving. It returns how often each has moved, and the largest number on
// one node. The rooms get no calls, so load does not move them.
func (f tiers) shards() (moves []int, most int) {
	waittest.Nil(f.t, "all shards to run", func() error {
		var table struct {
			Rows []struct {
				State string
				Owner struct{ ID string }
				Moves int
			}
		}
		if err := f.get("/cluster/shards/room", &table); err != nil {
			return err
		}

		moves, most = nil, 0
		owned := map[string]int{}
		for shard, row := range table.Rows {
			if row.State != "running" {
				return fmt.Errorf("shard %d is %s", shard, row.State)
			}
			owned[row.Owner.ID]++
			moves, most = append(moves, row.Moves), max(most, owned[row.Owner.ID])
		}
		return nil
	})
	return moves, most
}

// deposit sends deposits through all nodes until stop is called, without retries, and checks each balance.
func (f tiers) deposit() (stop func()) {
	const clients, accounts = 4, 25
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	var sent atomic.Int64
	for client := range clients {
		running.Go(func() {
			for i := 0; wait.Sleep(ctx, 20*time.Millisecond); i++ {
				n := f.pick(ctx, func(*process) bool { return true })
				if n == nil {
					return
				}
				url := fmt.Sprintf("%s/accounts/%d-%d", n.service(), client, i%accounts)
				req, _ := http.NewRequestWithContext(context.WithoutCancel(ctx), http.MethodPost, url, strings.NewReader("1")) // it is valid
				req.Header.Set("Content-Type", "application/json")
				var got int
				err := nodeapi.Do(req, &got)
				n.RUnlock()
				if want := 1 + i/accounts; err != nil || got != want {
					f.t.Errorf("%s: got %d, %v, want %d", url, got, err, want)
					return
				}
				sent.Add(1)
			}
		})
	}

	return func() {
		cancel()
		running.Wait()
		f.t.Logf("%d deposits succeeded", sent.Load())
	}
}
