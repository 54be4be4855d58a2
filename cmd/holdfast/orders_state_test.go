package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// operateCluster starts a cluster with six shards of the type room. Commands go to the first node. It returns
// the IDs of the nodes.
func operateCluster(t *testing.T, size int) (*operated, []string) {
	rooms := sharding.NewType[int]("room")
	rooms.Shards = 6
	sharding.Query(rooms, "count", func(n int, _ struct{}) (int, error) { return n, nil })
	ports, store := porttest.Ports(t, size), memory.New()
	var targets []string
	for _, port := range ports {
		targets = append(targets, fmt.Sprint("127.0.0.1:", port))
	}

	contacts, err := static.Parse(targets...)
	if err != nil {
		t.Fatal(err)
	}
	nodes, ids := make([]*holdfast.Node, size), make([]string, size)
	timing := cluster.Timing{StableAfter: patienttest.Timing().StableAfter} // the command down waits for a session to expire
	var started sync.WaitGroup
	for i, port := range ports {
		started.Go(func() {
			n, err := holdfast.Start(t.Context(), holdfast.Config{
				Cluster: "hotel", Entities: []sharding.Entity{rooms}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: port,
				Discovery: contacts, Bootstrap: bootstrap.Settings{RequiredContactPoints: size, StableMargin: 100 * time.Millisecond},
				ProbeInterval: 50 * time.Millisecond, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
				Management: holdfast.Management{Tokens: []string{testToken}},
				Timing:     timing, Shutdown: patienttest.Shutdown(),
			})
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
			nodes[i], ids[i] = n, string(n.Self().ID)
		})
	}

	started.Wait()
	if t.Failed() {
		t.FailNow()
	}
	t.Setenv("HOLDFAST_URL", nodes[0].ManagementAddr())
	t.Setenv("HOLDFAST_TOKEN", testToken)
	return &operated{Node: nodes[0], t: t}, ids
}

// A clone has no module version, but operators must see which nodes still run the previous release.
func TestMembersShowRelease(t *testing.T) {
	slowtest.Skip(t)
	o, _ := operateCluster(t, 1)
	o.await("members", "Holdfast release ")
}

// Each command that changes a node or a shard meets each state. After "Done", repeating it finds nothing to do.
func TestNodeAndShardCommandsInEveryState(t *testing.T) {
	slowtest.Long(t)
	o, ids := operateCluster(t, 4)
	names := strings.NewReplacer("$a", ids[0], "$b", ids[1], "$c", ids[2], "$d", ids[3])
	// reach repeats each command until it has taken effect.
	reach := func(commands string) {
		for command := range strings.SplitSeq(names.Replace(commands), "; ") {
			o.await(command, "Already")
		}
	}
	check := func(command, want string) {
		o.want(names.Replace(command), want)
		if want == "Done" && !t.Failed() {
			reach(command)
		}
	}
	const done, already = "Done", "Already"
	for command, want := range map[string][]string{
		"cordon $b":   {done, already, "is being drained"},
		"uncordon $b": {already, done, done},
		"drain $b":    {done, done, already},
	} {
		for i, state := range []string{"uncordon $b", "uncordon $b; cordon $b", "drain $b"} {
			reach(state)
			check(command, want[i])
		}
	}

	reach("uncordon $b")
	// settle makes the first shard run on the first node. Load balancing leaves a moved shard alone.
	settle := func() {
		reach("uncordon room/0; unpin room/0; move room/0 $c; move room/0 $a")
		o.await(names.Replace("move room/0 $c --dry-run"), "Planned")
	}
	for command, want := range map[string][]string{
		"move room/0 $a":  {already, already, already},
		"move room/0 $b":  {done, "pinned", done},
		"pin room/0 $a":   {done, already, done},
		"pin room/0 $b":   {done, done, done},
		"unpin room/0":    {already, done, already},
		"cordon room/0":   {done, done, already},
		"uncordon room/0": {already, already, done},
	} {
		for i, state := range []string{"unpin room/0", "pin room/0 $a", "cordon room/0"} {
			settle()
			reach(state)
			check(command, want[i])
		}
		o.want(names.Replace(strings.Replace(command, "room/0", "room/6", 1)), "shard")
		o.want(names.Replace(strings.Replace(command, "room/0", "hall/0", 1)), "hall")
	}

	settle()
	reach("cordon $b")
	check("move room/0 $b", "cordoned")
	check("pin room/0 $b", done) // the shard moves when the node can take it

	const unknown = "no member"
	for command, node := range map[string]string{"leave": ids[3], "down": ids[2]} {
		o.want(command+" "+node, done)
		o.await(command+" "+node, unknown)
		for _, command := range []string{"cordon", "uncordon", "drain", "leave", "down", "move room/0", "pin room/0"} {
			o.want(command+" "+node, unknown)
		}
	}
}
