//go:build browser

package dashboard_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/problems"
)

// troubled is a cluster of ten members in which everything is shown that there is.
type troubled struct {
	members []member.Member
	rows    []placement.Shard
}

func newTroubled() *troubled {
	f := &troubled{}
	for i := range 10 {
		m := member.Member{Node: member.Node{ID: member.NodeID(fmt.Sprintf("node-%d", i)), Addr: fmt.Sprintf("10.0.%d.7:25520", i)}, Status: member.Up, Zone: "eu-central-1" + string(rune('a'+i%3)), AppVersion: "2.0"}
		f.members = append(f.members, m)
	}

	f.members[8].Status, f.members[9].Status = member.Leaving, member.Down
	for i := range 1000 {
		f.rows = append(f.rows, placement.Shard{State: placement.Running, Owner: f.members[i*7%9].ID, Epoch: uint64(i) + 1, Since: 5})
		switch r := &f.rows[i]; {
		case i%40 == 3:
			r.State, r.To = placement.Moving, f.members[(i+2)%8].ID
		case i%90 == 5:
			*r = placement.Shard{State: placement.Unassigned, Since: 6}
		case i%50 == 7:
			r.Cordoned = true
		}
	}
	return f
}

func (f *troubled) Self() member.Node { return f.members[0].Node }

func (f *troubled) View() member.View {
	return member.View{Generation: 3, Index: 77, Leader: f.members[0].ID, Members: f.members}
}

func (f *troubled) Voters() ([]member.NodeID, bool) {
	return []member.NodeID{"node-0", "node-1", "node-2", "node-3", "node-4"}, false
}

func (f *troubled) ShardTypes() []string { return []string{"account"} }

func (f *troubled) ShardRows(name string) ([]placement.Shard, bool) {
	return append([]placement.Shard(nil), f.rows...), name == "account"
}

func (f *troubled) ShardsOwned() map[member.NodeID]int { return map[member.NodeID]int{} }

func (f *troubled) status(context.Context) httpapi.NodeStatus {
	out := httpapi.NodeStatus{
		UpMs: 86_400_000, Session: httpapi.SessionStatus{Held: true, LeftMs: 420, TTLMs: 3000}, Raft: httpapi.RaftStatus{Votes: true, Leads: true, Term: 9, Last: 4711, Committed: 4711, Applied: 4700},
		Types:   []httpapi.TypeStatus{{Type: "account", Shards: 112, Entities: 51234, Buffered: 87, Parked: 3, Queued: 240, Longest: 31, Asks: 1_000_000}, {Type: "projection/statements/v2", Shards: 4}},
		Journal: &httpapi.JournalStatus{Writing: 12, LagMs: 1840, WindowMs: 10_000, Appends: 53_000, Failed: 4, MeanMs: 3.21, MaxMs: 1700, PerCommit: 17.3}, Requests: 35, Sockets: 212,
		Silences: []httpapi.SilenceStatus{},
	}
	_ = json.Unmarshal([]byte(`[{"route": "GET /chargers/{id}/socket", "messages": {"ok": 45000, "failed": 27000}, "busyMs": 90000,
		"closes": {"1006": 3, "1011": 27000}, "rejections": {}}, {"messages": {}, "closes": {}, "rejections": {"memory": 7}}]`), &out.SocketRoutes)
	for i, m := range f.members {
		out.Silences = append(out.Silences, httpapi.SilenceStatus{ID: m.ID, Addr: m.Addr, Ms: int64(100 + 300*i)})
	}
	return out
}

func (f *troubled) problems(context.Context) problems.Report {
	silent := problems.New(problems.NodeSilent, "node-9", "node-9 does not answer")
	silent.Since = time.Now()
	stuck := problems.New(problems.EntityStuck, `account/<img src="x" onerror="document.title='broken'">`, `<script>document.title = "broken"</script>`)
	stuck.Since = time.Now()
	damaged := problems.New(problems.EntityDamaged, "account/ann", "account/ann cannot be loaded")
	damaged.Since = time.Now()
	over := problems.New(problems.StoreAway, "journal", "the store did not respond")
	over.Since, over.Ended, over.Outcome = time.Now().Add(-time.Hour), time.Now().Add(-time.Minute), over.Over
	return problems.Report{
		List:   problems.List{Problems: []problems.Problem{silent, stuck, damaged}, Past: []problems.Problem{over}},
		Silent: []string{"node-9"}, Others: []problems.Member{{Name: "node-2", Management: "127.0.0.1:9"}},
	}
}

func (f *troubled) projections(context.Context) ([]httpapi.ProjectionStatus, error) {
	return []httpapi.ProjectionStatus{
		{Name: "balances", EntityType: "account"},
		{Name: "search", EntityType: "account", Behind: 1432, More: true, LagMs: 95_000, Slices: []httpapi.ProjectionSlice{{Slice: 3, Stuck: "account/ann at 17: the view has no column amount"}}},
	}, nil
}

func TestTroubleIsShownAndTextStaysText(t *testing.T) {
	f := newTroubled()
	events, err := httpapi.NewEvents(httpapi.EventsConfig{})
	if err != nil {
		t.Fatal(err)
	}

	moves, err := httpapi.NewMoves(httpapi.MovesConfig{})
	if err != nil {
		t.Fatal(err)
	}
	var before, after []placement.Change
	for i, row := range f.rows {
		key := placement.Key{Type: "account", Shard: i}
		before = append(before, placement.Change{Key: key, Row: placement.Shard{State: placement.Running, Owner: f.members[8].ID, Epoch: 1}})
		if row.State != placement.Running {
			after = append(after, placement.Change{Key: key, Row: row})
		}
	}

	moves.Reset(f.members, before)
	moves.Changed(nil, after)
	events.Reset(3, 77, f.members)
	s, err := httpapi.New(t.Context(), withQuietParts(t, httpapi.Config{
		Addr: "127.0.0.1:0", Health: httpapi.NewHealth(httpapi.HealthConfig{}), Cluster: f, Shards: f, SeedNodes: http.NotFoundHandler(),
		Events: events, Moves: moves, Status: f.status, Problems: f.problems, Projections: f.projections,
	}))
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	tab := browsertest.Start(t).Tab(t)
	tab.Open("http://" + s.Addr() + "/")
	tab.Wait(`document.querySelector("#wrong-list .what") && document.querySelector("#projections li") && document.querySelectorAll(".member").length === 10`)
	if title := browsertest.Eval[string](tab, "document.title"); strings.Contains(title, "broken") {
		t.Errorf("got title %q: a text was taken for script", title)
	}

	for selector, want := range map[string]string{
		"#wrong-list": `<script>document.title`, "#wrong-summary": "no response from node-9",
		"#wrong-past":  "the store is responding again",
		"#projections": "stuck: (details require a management token)", "#journal-pairs": "1.8 s",
		".shards h3": "unassigned", ".members": "last seen 2.8 s ago",
		"#facts": "420 ms", "#moves-table tr.open": "account/",
	} {
		if got := tab.Text(selector); !strings.Contains(got, want) {
			t.Errorf("%s shows %q, want %q", selector, got, want)
		}
	}

	for _, width := range []int{390, 1280} {
		tab.View(browsertest.View{Width: width})
		tab.Wait(`document.querySelector("#sockets-table .bad") && !document.body.innerText.includes("\x60")`)
		tab.Screenshot(fmt.Sprint("trouble-tables-", width))
		cut := browsertest.Eval[string](tab, `[...document.querySelectorAll("#sockets-table, #types-table, #traffic-table")].filter((t) => t.parentNode.scrollWidth > t.parentNode.clientWidth).map((t) => t.id).join()`)
		if cut != "" {
			t.Errorf("at %d pixels, these tables are cut off: %s", width, cut)
		}
	}

	if disabled := browsertest.Eval[bool](tab, `document.querySelector("#token").disabled`); !disabled {
		t.Error("the page asks for a token that this node does not take")
	}
	// What an event says is shown at once, and each of its steps counts.
	f.rows[5] = placement.Shard{State: placement.Running, Owner: "node-1", Epoch: 90, Since: 90}
	events.Changed(90, nil, []placement.Change{
		{Key: placement.Key{Type: "account", Shard: 5}, Row: placement.Shard{State: placement.Unassigned, To: "node-1"}},
		{Key: placement.Key{Type: "account", Shard: 5}, Row: f.rows[5]},
	})
	tab.Click("#as-table")
	tab.Wait(`![...document.querySelectorAll("#tables tr.open")].some((tr) => tr.cells[3].textContent === "5") && document.querySelectorAll("#tables tr.open").length > 20`)
	tab.Click("#as-grid")
	tab.View(browsertest.View{Width: 1440, Height: 900})
	tab.Screenshot("dashboard trouble light")
	tab.View(browsertest.View{Width: 1440, Height: 900, Dark: true})
	tab.Screenshot("dashboard trouble dark")
}

// quiet has nothing to show. The tests call none of its other methods.
type quiet struct {
	httpapi.Operator
	httpapi.Background
}

func (quiet) Placement() httpapi.Placement { return httpapi.Placement{} }

func (quiet) Here(placement.Key) (httpapi.ShardHere, bool) { return httpapi.ShardHere{}, false }

func (quiet) Reactions(context.Context) ([]httpapi.ReactionStatus, error) { return nil, nil }

func (quiet) Schedules(context.Context) ([]httpapi.ScheduleStatus, error) { return nil, nil }

type noWorkflows struct{ httpapi.Workflows }

func (noWorkflows) List(context.Context, httpapi.WorkflowQuery) (httpapi.WorkflowPage, error) {
	return httpapi.WorkflowPage{}, nil
}

// withQuietParts adds empty parts for everything that the page reads and c lacks.
func withQuietParts(t *testing.T, c httpapi.Config) httpapi.Config {
	t.Helper()
	moves, err := httpapi.NewMoves(httpapi.MovesConfig{})
	if err != nil {
		t.Fatal(err)
	}

	c.Moves, c.Background = cmp.Or(c.Moves, moves), cmp.Or[httpapi.Background](c.Background, quiet{})
	c.Operator, c.Workflows = quiet{}, noWorkflows{}
	c.Hot = func(int) []httpapi.HotEntity { return nil }
	c.Stuck = func() []httpapi.StuckEntity { return nil }
	c.Decisions = func() []httpapi.Decision { return nil }
	return c
}
