//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	nodeapi "github.com/holdfast-go/holdfast/internal/dev/lab/management"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// The new nodes of a 200% update survive an outage that starts just before the old nodes stop.
func TestUpdateDuringPostgreSQLOutage(t *testing.T) {
	const outage = 30 * time.Second
	program := buildtest.Program(t, "internal/dev/compat/tiers")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server, err := pgtest.Start()
	check(err)
	t.Cleanup(func() { check(server.Remove()) })
	for _, variable := range server.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}

	f := newTiers(t, "outage")
	f.env = []string{"HOLDFAST_SHUTDOWN_DEADLINE=110s", "HOLDFAST_STOP_TIMEOUT=120s"} // as in the ECS template
	for i := range 2 * fleetNodes {
		f.fleet.start(program, "serve", asBackEnd, fmt.Sprint("--app-version=", 1+i/fleetNodes), fmt.Sprint("--zone=z", i%fleetNodes))
	}
	before := f.awaitVoters(2*fleetNodes, 5)
	old := f.nodes[:fleetNodes]
	f.nodes = f.nodes[fleetNodes:]

	check(server.Stop("immediate"))
	for _, n := range old {
		check(n.cmd.Process.Signal(syscall.SIGTERM))
	}
	time.Sleep(outage)
	check(server.Start())

	for _, n := range old {
		t.Logf("an old node has exited: %v", <-n.ended)
	}
	for _, n := range f.nodes {
		if len(n.ended) > 0 {
			t.Fatalf("a new node has exited: %v\n%s", <-n.ended, n.tail())
		}
	}
	if after := f.awaitVoters(fleetNodes, fleetNodes); after != before {
		t.Errorf("got generation %d, want %d", after, before)
	}
	f.addToAll("accounts", 1)
}

// An update from the latest release sets MaxVoters, and a rollback removes it. No request may fail.
func TestMaxVotersSideBySide(t *testing.T) {
	const nodes = 7
	before, now := serviceOf(t, latest(t).checkout(t), "tiers"), buildtest.Program(t, "internal/dev/compat/tiers")
	f := newTiers(t, "voters")
	for range nodes {
		f.start(before, asBackEnd, "--app-version=1")
	}
	defer f.deposit()()

	for range nodes {
		f.fleet.start(now, "serve", asBackEnd, "--app-version=2", "--max-voters=9")
		f.stopFirst("update")
	}
	f.awaitVoters(nodes, nodes)

	for range nodes {
		f.start(before, asBackEnd, "--app-version=1")
		f.stopFirst("rollback")
	}
	f.awaitVoters(nodes, 5)
}

// After a crash in a pair of different releases, each room has its latest state or none. Both releases survive in turn,
// so each inherits a table that the other has recovered.
func TestCrashInPairSideBySide(t *testing.T) {
	before, now := serviceOf(t, latest(t).checkout(t), "tiers"), buildtest.Program(t, "internal/dev/compat/tiers")
	f := newTiers(t, "pair")
	f.start(before, asBackEnd, "--app-version=1")

	for round, victim := range []int{1, 0, 1, 0} {
		f.addToAll("rooms", 100)
		f.start(map[string]string{before: now, now: before}[f.nodes[0].program], asBackEnd, "--app-version=1")
		f.awaitVoters(2, 2)
		waittest.Until(t, "equal shares", func() bool { _, most := f.shards(); return most == 30 })
		want := f.addToAll("rooms", 1)

		if err := f.nodes[victim].cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		f.nodes = slices.Delete(f.nodes, victim, victim+1)
		f.awaitVoters(1, 1)

		kept := 0
		for room, got := range f.addToAll("rooms", 0) {
			if got == want[room] {
				kept++
			} else if got != 0 {
				t.Errorf("round %d, room %d: got %d guests, want %d or none", round, room, got, want[room])
			}
		}
		t.Logf("round %d: %d of %d states were kept", round, kept, len(want))
		if f.nodes[0].program == now && kept == 0 {
			t.Errorf("round %d: got no states, want those of the survivor", round)
		}
	}
}

// awaitVoters waits until the cluster has the given numbers of members and voters, and returns its generation.
func (f tiers) awaitVoters(members, voters int) (generation uint64) {
	waittest.Until(f.t, fmt.Sprint(voters, " voters among ", members, " members"), func() bool {
		var list httpapi.MemberList
		if f.get("/cluster/members", &list) != nil || list.VotersDerived {
			return false
		}
		view, voting := list.View()
		generation = view.Generation
		return len(view.Members) == members && len(voting) == voters
	})
	return generation
}

// addToAll adds n to 100 rooms or accounts through the oldest node, and returns their sums.
func (f tiers) addToAll(kind string, n int) []int {
	sums := make([]int, 100)
	for id := range sums {
		url := fmt.Sprintf("%s/%s/%d", f.nodes[0].service(), kind, id)
		req, _ := http.NewRequestWithContext(f.t.Context(), http.MethodPost, url, strings.NewReader(fmt.Sprint(n))) // it is valid
		req.Header.Set("Content-Type", "application/json")
		if err := nodeapi.Do(req, &sums[id]); err != nil {
			f.t.Fatal(err)
		}
	}
	return sums
}
