package roles_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sbr"
	"github.com/holdfast-go/holdfast/sharding"
)

// Every node predicts the same outcome of a partition, and the nodes then behave as predicted.
func TestStrategiesMatchPrediction(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) { checkPartition(t, sbr.StaticQuorum{QuorumSize: 4}, true, "456", "0123") })
}

// checkPartition separates the nodes whose numbers are in cut from the others, and checks which nodes survive.
func checkPartition(t *testing.T, strategy sbr.Strategy, roles bool, cut, want string) {
	rooms, enter := newRooms()
	if !roles {
		rooms.Role = ""
	}
	r := rig.New(rig.Config{Seed: 1, Nodes: 1, Spares: nodes - 1, Node: func(p *rig.Process) holdfast.Config {
		c := holdfast.Config{Cluster: "test", Entities: []sharding.Entity{rooms}, Logger: slog.New(slog.DiscardHandler)}
		c.SplitBrain.Strategy = strategy
		if roles {
			setRole(p.Place.Index, &c)
		}
		return c
	}})
	defer r.Close()

	var inside, outside []*rig.Place
	var hosts []string
	var all []*holdfast.Node
	for i, at := range r.Places() {
		at.Want(true, 0)
		for waited := 0; at.Now() == nil || at.Now().Node() == nil; waited++ {
			if waited == 60 {
				t.Fatalf("node %d has not started", i)
			}
			time.Sleep(time.Second)
		}
		all = append(all, at.Now().Node())
		if strings.Contains(cut, fmt.Sprint(i)) {
			inside, hosts = append(inside, at), append(hosts, at.Host())
		} else {
			outside = append(outside, at)
		}
	}

	time.Sleep(5 * time.Second)
	numbers := func(match func(*holdfast.Node) bool) string {
		var digits []byte
		for i, n := range all {
			if match(n) {
				digits = fmt.Append(digits, i)
			}
		}
		return string(digits)
	}
	for i, asked := range all {
		answer := predict(t, r, asked, strings.Join(hosts, ",")+"|*")
		got := numbers(func(n *holdfast.Node) bool {
			for _, side := range answer.Sides {
				if slices.ContainsFunc(side.Members, func(m httpapi.SideMember) bool { return m.ID == n.Self().ID }) {
					return side.Fate != "stops"
				}
			}
			return false
		})
		if got != want || answer.VotersFrom != httpapi.VotersRaft {
			t.Errorf("node %d predicts the survivors %q from %s voters, want %q from raft", i, got, answer.VotersFrom, want)
		}
	}

	r.Begin(rig.CutOff("partition", inside, outside))
	time.Sleep(30 * time.Second)
	if got := numbers(func(n *holdfast.Node) bool { return n.Err() == nil }); got != want {
		t.Fatalf("got the survivors %q, want %q", got, want)
	}
	if roles && !strings.ContainsAny(want, "456") {
		return // no survivor can host the room
	}

	for _, digit := range want {
		if _, err := enter.Ask(t.Context(), all[digit-'0'], "lobby", 1); err != nil {
			t.Errorf("node %c: %v", digit, err)
		}
	}
}

// predict sends the request of "holdfast sbr simulate" to a node.
func predict(t *testing.T, r *rig.Rig, n *holdfast.Node, partition string) (answer httpapi.SimulateAnswer) {
	transport := memnet.Transport(r.Dial)
	defer transport.CloseIdleConnections()
	body := strings.NewReader(fmt.Sprintf(`{"partition": %q}`, partition))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.ManagementAddr()+"/cluster/sbr/simulate", body)
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("Content-Type", "application/json")
	resp, err := memnet.Web{Transport: transport}.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("got %s, %v", resp.Status, err)
	}
	return answer
}
