package diagnosis_test

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// accounts are what the clusters of these tests have.
var (
	accounts = persistence.NewState[int]("account")
	deposit  = persistence.Update(accounts, "deposit", func(sum, amount int) (int, error) { return sum + amount, nil }, func(sum int) int { return sum })
)

// pause lets virtual time pass.
func pause(d time.Duration) { time.Sleep(d) }

// soon is how long a problem may take until it is named.
const soon = 10 * time.Second

// named waits until node i names a problem, and returns it.
func named(c *holdfasttest.Cluster, i int, kind problems.Kind) problems.Problem {
	c.Helper()
	var list problems.List
	for end := time.Now().Add(soon); time.Now().Before(end); pause(100 * time.Millisecond) {
		if n := c.Node(i); n != nil {
			list = n.Problems(context.Background()).List
			if at := slices.IndexFunc(list.Problems, func(p problems.Problem) bool { return p.Kind == kind }); at >= 0 {
				return list.Problems[at]
			}
		}
	}
	c.Fatalf("after %s node %d names %s, want %s", soon, i, kinds(list.Problems), kind)
	return problems.Problem{}
}

// over waits until no node names a problem any more, and returns how the kind ended.
func over(c *holdfasttest.Cluster, i int, kind problems.Kind, within time.Duration) problems.Problem {
	c.Helper()
	var list problems.List
	for end := time.Now().Add(within); time.Now().Before(end); pause(100 * time.Millisecond) {
		if n := c.Node(i); n != nil {
			list = n.Problems(context.Background()).List
			at := slices.IndexFunc(list.Past, func(p problems.Problem) bool { return p.Kind == kind && !p.Ended.IsZero() })
			if len(list.Problems) == 0 && at >= 0 {
				return list.Past[at]
			}
		}
	}
	c.Fatalf("after %s node %d still names %s; past: %s", within, i, kinds(list.Problems), kinds(list.Past))
	return problems.Problem{}
}

func kinds(list []problems.Problem) string {
	if len(list) == 0 {
		return "nothing"
	}
	var out []string
	for _, p := range list {
		out = append(out, string(p.Kind)+" ("+p.What+")")
	}
	return strings.Join(out, ", ")
}

// run runs a test on one cluster.
func run(t *testing.T, f func(c *holdfasttest.Cluster)) {
	t.Helper()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts}}, func(c *holdfasttest.Cluster) {
		if _, err := deposit.Ask(context.Background(), c, "a", 1); err != nil {
			c.Fatal(err)
		}
		f(c)
	})
}

func TestKilledNodeIsReportedWithSuccessors(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		c.Kill(1)
		p := over(c, 0, problems.NodeGone, time.Minute)
		if !strings.Contains(p.What, "died") || !strings.Contains(p.What, "took over its") || (!strings.Contains(p.Outcome, "replaced") && !strings.Contains(p.Outcome, "restarted")) {
			c.Errorf("got %q and %q, want who took over and who replaced it", p.What, p.Outcome)
		}
	})
}

// The platform starts it again, and it crashes again.
func TestCrashingReleaseIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		c.Kill(1)
		over(c, 0, problems.NodeGone, time.Minute)
		c.Kill(1)
		if p := named(c, 0, problems.NodeGone); !strings.Contains(p.What, "after starting") {
			c.Errorf("got %q, want how long it ran", p.What)
		}
		over(c, 0, problems.NodeGone, time.Minute)
	})
}

func TestHangingNodeIsReported(t *testing.T) {
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		c.Pause(2, 20*time.Second)
		p := named(c, 0, problems.NodeSilent)
		if p.Level != problems.Partial || p.Until.IsZero() {
			c.Errorf("got %+v, want a partial failure with an end", p)
		}
		c.Heal()
		over(c, 0, problems.NodeSilent, 2*time.Minute)
	})
}

// A node that was removed must not be reported as recovered, and vice versa.
func TestOutcomeOfSilentNode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for silence, want := range map[time.Duration]string{
		4 * time.Second:  " is responding again",
		30 * time.Second: " was removed from the cluster",
	} {
		t.Run(silence.String(), func(t *testing.T) {
			run(t, func(c *holdfasttest.Cluster) {
				leader := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return c.Node(i).Self().ID == c.Node(i).View().Leader })
				c.Pause((leader+1)%3, silence)
				named(c, leader, problems.NodeSilent)
				if p := over(c, leader, problems.NodeSilent, 2*time.Minute); p.Outcome != p.About+want {
					c.Errorf("got %q, want %q", p.Outcome, p.About+want)
				}
			})
		})
	}
}

// Both nodes keep their sessions, but calls between them fail until one is removed.
func TestUnreachableNodeWithSession(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		followers := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return c.Node(i).Self().ID == c.Node(i).View().Leader })
		c.Cut(followers[0], followers[1])
		from := c.Node(followers[0])
		for i := range 20 {
			c.Go(func(ctx context.Context) {
				_, _ = deposit.Ask(ctx, from, strconv.Itoa(i), 1) // some calls must fail
			})
		}
		if p := named(c, followers[0], problems.NodeSilent); !strings.Contains(p.Cause, "cannot reach") {
			c.Errorf("got %+v, want the node that cannot reach it as the cause", p)
		}
		c.Heal()
		over(c, followers[0], problems.NodeSilent, 2*time.Minute)
	})
}

// A node that has too little of something may soon be too slow to answer.
func TestLastReportOfHungNodeIsKept(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		if err := c.Node(2).CheckHealth(httpapi.Ready, "warm-up", func(context.Context) error { return errors.New("the cache is empty") }); err != nil {
			c.Fatal(err)
		}
		named(c, 0, problems.NodeNotReady)
		c.Pause(2, 20*time.Second)
		pause(2 * time.Second)
		if r := c.Node(0).Problems(context.Background()); !slices.ContainsFunc(r.Problems, func(p problems.Problem) bool { return p.Kind == problems.NodeNotReady }) || len(r.Silent) != 1 {
			c.Errorf("got %s, silent %q, want what the node said before it fell silent", kinds(r.Problems), r.Silent)
		}
	})
}

func TestIsolatedNodeReportsIt(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		c.Cut(0, 1)
		c.Cut(0, 2)
		named(c, 0, problems.NodeCutOff)
		named(c, 1, problems.NodeSilent)
		c.Heal()
		over(c, 1, problems.NodeSilent, 2*time.Minute)
	})
}

// In two of the three runs the leader is among the dead, so the table does not say so.
func TestDeadMajorityIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for left := range 3 {
		run(t, func(c *holdfasttest.Cluster) {
			pause(soon) // the leader chooses the voters
			c.Kill((left + 1) % 3)
			c.Kill((left + 2) % 3)
			if p := over(c, left, problems.NoMajority, time.Minute); !strings.Contains(p.What, "of 3 nodes died") || !strings.Contains(p.Outcome, "majority") {
				c.Errorf("got %q and %q, want how many died, and that there is a majority again", p.What, p.Outcome)
			}
			if past := c.Node(left).Problems(context.Background()).Past; strings.Contains(kinds(past), string(problems.AllStopped)) || strings.Contains(kinds(past), string(problems.NodeCutOff)) {
				c.Errorf("got %s, want nothing of the node that was left", kinds(past))
			}
		})
	}
}

// New nodes come within 0 to 3 s, while the survivors wait for the sessions of the dead. They do not
// make up for them.
func TestSurvivorsExplainWaitDespiteNewNodes(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 12), Nodes: 4, Entities: []sharding.Entity{accounts}}, func(c *holdfasttest.Cluster) {
		pause(soon) // the leader chooses the voters
		for i := range 3 {
			c.Kill(i)
		}
		if p := over(c, 3, problems.NoMajority, time.Minute); !strings.Contains(p.What, "of 4 nodes died") {
			c.Errorf("got %q, want that three of four died", p.What)
		}
	})
}

// Five of seven nodes vote. Three of them are most voters, but not most nodes.
func TestDeadVoterMajorityIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 7, Entities: []sharding.Entity{accounts}}, func(c *holdfasttest.Cluster) {
		pause(soon) // the leader chooses the voters
		joined := func(i int) uint64 {
			m, _ := c.Node(0).View().Find(c.Node(i).Self().ID)
			return m.JoinedAt
		}
		byAge := []int{0, 1, 2, 3, 4, 5, 6}
		slices.SortFunc(byAge, func(a, b int) int { return cmp.Compare(joined(a), joined(b)) })
		for _, i := range byAge[:3] {
			c.Kill(i)
		}
		if p := named(c, byAge[3], problems.NoMajority); !strings.Contains(p.What, "of 7 nodes died") {
			c.Errorf("got %q, want that three of seven died", p.What)
		}
	})
}

func TestUnreachableStoreIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		c.StoreDown(20 * time.Second)
		c.Go(func(ctx context.Context) { _, _ = deposit.Ask(ctx, c, "b", 1) })
		if p := named(c, 0, problems.StoreAway); p.Level != problems.Outage {
			c.Errorf("got %+v, want an outage", p)
		}
		c.Heal()
		over(c, 0, problems.StoreAway, time.Minute)
	})
}

func TestOrderlyUpdateIsNoProblem(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	run(t, func(c *holdfasttest.Cluster) {
		for i := range 3 {
			c.Replace(i, accounts)
		}
		pause(soon)
		r := c.Node(0).Problems(context.Background())
		if len(r.Problems) > 0 || len(r.Past) > 0 || len(r.Silent) > 0 || len(r.Others) != 2 {
			c.Errorf("got %s, past %s, silent %q, others %v, want nothing but two others", kinds(r.Problems), kinds(r.Past), r.Silent, r.Others)
		}
	})
}

// A leader that started after a problem began does not say that the cluster had stopped.
func TestUpdateIsNotReportedAsRestart(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for last := range 3 { // one of them leads
		run(t, func(c *holdfasttest.Cluster) {
			if err := c.Node(last).CheckHealth(httpapi.Ready, "warm-up", func(context.Context) error { return errors.New("the cache is empty") }); err != nil {
				c.Fatal(err)
			}
			named(c, last, problems.NodeNotReady)
			pause(time.Second)
			for i := range 3 {
				c.Replace((last+1+i)%3, accounts)
			}
			if p := over(c, last, problems.NodeNotReady, time.Minute); strings.Contains(p.Outcome, "formed again") {
				c.Errorf("got %q, want that no node sees it any more", p.Outcome)
			}
		})
	}
}

func TestNeverReadyReleaseIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var bad atomic.Bool
	run(t, func(c *holdfasttest.Cluster) {
		bad.Store(true)
		if err := c.Node(1).CheckHealth(httpapi.Ready, "warm-up", func(context.Context) error {
			if bad.Load() {
				return errors.New("the cache is empty")
			}
			return nil
		}); err != nil {
			c.Fatal(err)
		}
		if p := named(c, 0, problems.NodeNotReady); !strings.Contains(p.What, "warm-up: the cache is empty") {
			c.Errorf("got %q, want the check and what it says", p.What)
		}
		bad.Store(false)
		over(c, 0, problems.NodeNotReady, time.Minute)
	})
}

func TestReadyButFailingReleaseIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var bad atomic.Bool
	handler := func(*holdfast.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if bad.Load() {
				http.Error(w, "no such column", http.StatusInternalServerError)
			}
		})
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts}, Handler: handler}, func(c *holdfasttest.Cluster) {
		bad.Store(true)
		c.Go(func(ctx context.Context) {
			for range 400 {
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://bank/", nil)
				if err != nil {
					c.Error(err)
					return
				}
				if resp, err := c.Client().Do(req); err == nil {
					_ = resp.Body.Close()
				}
				pause(50 * time.Millisecond)
			}
		})
		if p := named(c, 0, problems.RequestsFail); !strings.Contains(p.What, "100 %") {
			c.Errorf("got %q, want how many fail", p.What)
		}
		bad.Store(false)
		over(c, 0, problems.RequestsFail, time.Minute)
	})
}

func TestRejectedRequestsAreNoProblem(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var status atomic.Int64
	handler := func(*holdfast.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) })
	}
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}, Handler: handler}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for _, code := range []int64{http.StatusBadRequest, http.StatusNotFound, http.StatusUnprocessableEntity} {
			status.Store(code)
			for range 60 {
				req, err := http.NewRequestWithContext(c.Context(), http.MethodGet, "http://bank/", nil)
				if err != nil {
					c.Fatal(err)
				}
				resp, err := c.Client().Do(req)
				if err != nil {
					c.Fatal(err)
				}
				_ = resp.Body.Close()
				pause(100 * time.Millisecond)
			}
		}
		if report := c.Node(0).Problems(c.Context()); len(report.Problems)+len(report.Past) > 0 {
			c.Errorf("got %+v, want no problem", report.List)
		}
	})
}

// Shards without an owner are reported even if no call waits for them.
func TestMissingRoleIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	jobs := sharding.NewType[int]("job")
	jobs.Role, jobs.Shards = "worker", 4
	sharding.Query(jobs, "get", func(n, _ int) (int, error) { return n, nil })

	var role atomic.Pointer[string]
	role.Store(new("worker"))
	configure := func(_ int, cfg *holdfast.Config) { cfg.Roles = []string{*role.Load()} }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{jobs}, Configure: configure}, func(c *holdfasttest.Cluster) {
		role.Store(new("misspelled"))
		for i := range 3 {
			c.Replace(i)
		}
		if p := named(c, 0, problems.CallsWaiting); !strings.Contains(p.What, "shards of type job have no owner") {
			c.Errorf("got %q, want the type without owners", p.What)
		}

		role.Store(new("worker"))
		c.Replace(1)
		over(c, 0, problems.CallsWaiting, time.Minute)
	})
}
