package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sbr"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

func TestJoinRefusalNamesDifferingSetting(t *testing.T) {
	roles := func(c *Config) { c.KnownRoles = []string{"core"} }
	with := func(s sbr.Strategy) func(*Config) { return func(c *Config) { c.Strategy = s } }
	lease := sbr.LeaseMajority{Role: "core", Lease: "l"}
	type row struct {
		name   string
		change func(*Config)
		want   string
	}
	for _, group := range []struct {
		strategy sbr.Strategy
		rows     []row
	}{
		{sbr.KeepMajority{}, []row{
			{"cluster name", func(c *Config) { c.Cluster = "other" }, `this is cluster "test", not "other"`},
			{"shard count", func(c *Config) { c.Types = map[string]int{"account": 7} }, "shards of account is 7 here and 12 in the cluster"},
			{"role of a type", func(c *Config) { c.Roles = map[string]string{"account": "bank"} }, "role of account is bank here and not set in the cluster. To change a type's number of shards, role or allocation, stop all nodes"},
			{"allocation", func(c *Config) { c.Allocation = map[string]allocation.Strategy{"account": allocation.External{}} }, "allocation of account is external here and balanced tolerance=0.25 in the cluster"},
			{"allocation with parameters", func(c *Config) {
				c.Allocation = map[string]allocation.Strategy{"account": allocation.ConsistentHash{}}
			}, "allocation of account is consistent-hash limit=0 virtual-nodes=10 here and balanced tolerance=0.25 in the cluster"},
			{"setting of the caller", func(c *Config) { c.Settings = map[string]string{"protocol": "2"} }, "protocol is 2 here and 1 in the cluster"},
			{"strategy", with(sbr.DownAll{}), "sbr.strategy is down-all here and keep-majority in the cluster"},
			{"role", with(sbr.KeepMajority{Role: "core"}), "sbr.role is core here and not set in the cluster"},
			{"stable-after", func(c *Config) { c.Timing.StableAfter = 6 * time.Second }, "sbr.stable-after is 6s here and 5s in the cluster"},
			{"session", func(c *Config) { c.Timing.SessionTTL = 4 * time.Second }, "session ttl is 4s here and 3s in the cluster"},
			{"renewal", func(c *Config) { c.Timing.Renew = 400 * time.Millisecond }, "session renew is 400ms here and 500ms in the cluster"},
			{"several at once", func(c *Config) { c.Timing = cluster.FastTiming() }, "sbr.stable-after is 3s here and 5s in the cluster; session renew is 200ms here and 500ms in the cluster; session ttl is 1.5s here and 3s in the cluster"},
		}},
		{sbr.StaticQuorum{QuorumSize: 3}, []row{
			{"quorum", with(sbr.StaticQuorum{QuorumSize: 2}), "sbr.quorum-size is 2 here and 3 in the cluster"},
			{"role", with(sbr.StaticQuorum{QuorumSize: 3, Role: "core"}), "sbr.role is core here and not set in the cluster"},
			{"another strategy", with(sbr.KeepMajority{}), "sbr.quorum-size is not set here and 3 in the cluster; sbr.strategy is keep-majority here and static-quorum in the cluster"},
		}},
		{sbr.KeepOldest{DownIfAlone: true}, []row{
			{"alone", with(sbr.KeepOldest{}), "sbr.down-if-alone is false here and true in the cluster"},
			{"strict", with(sbr.KeepOldest{DownIfAlone: true, Strict: true}), "sbr.strict is true here and false in the cluster"},
			{"role", with(sbr.KeepOldest{DownIfAlone: true, Role: "core"}), "sbr.role is core here and not set in the cluster"},
		}},
		{lease, []row{
			{"delay", with(sbr.LeaseMajority{Role: "core", Lease: "l", MinorityDelay: time.Second}), "sbr.minority-delay is 1s here and 2s in the cluster"},
			{"release", with(sbr.LeaseMajority{Role: "core", Lease: "l", ReleaseAfter: time.Second}), "sbr.release-after is 1s here and 40s in the cluster"},
			{"acquire", with(sbr.LeaseMajority{Role: "core", Lease: "l", AcquireTimeout: time.Second}), "sbr.acquire-timeout is 1s here and 5s in the cluster"},
			{"lease", with(sbr.LeaseMajority{Role: "core"}), "sbr.lease is not set here and l in the cluster"},
			{"role", with(sbr.LeaseMajority{Lease: "l"}), "sbr.role is not set here and core in the cluster"},
		}},
	} {
		t.Run(group.strategy.Name(), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				r.change = func(c *Config) { roles(c); c.Strategy = group.strategy }
				first := r.form(1)[0]
				for i, tt := range group.rows {
					n := r.boot(addr(20+i), tt.change)
					err := n.Join(r.within(10*time.Second), []string{first.self.Addr})
					var refused *RefusedError
					if !errors.As(err, &refused) || !refused.Final() || !strings.Contains(err.Error(), tt.want) {
						t.Errorf("%s: got %v, want a final refusal with %q", tt.name, err, tt.want)
					}
				}
				if got := len(first.View().Members); got != 1 {
					t.Errorf("got %d members after refusals, want 1", got)
				}
				r.awaitBalanced(first, r.join(addr(2), first)) // a node with the same settings may join
			})
		})
	}
}

func TestAdmissionRules(t *testing.T) {
	m := func(i int, zone string, status member.Status, roles ...string) member.Member {
		return member.Member{Node: member.Node{ID: member.NodeID(fmt.Sprint("n", i)), Addr: addr(i)}, Zone: zone, Status: status, Roles: roles}
	}
	three := []member.Member{m(1, "a", member.Up), m(2, "b", member.Leaving), m(3, "c", member.Joining)}
	core := []member.Member{m(1, "", member.Up, "core"), m(2, "", member.Up), m(3, "", member.Up)}
	two := sbr.StaticQuorum{QuorumSize: 2}
	for _, tt := range []struct {
		name      string
		strategy  sbr.Strategy
		members   []member.Member
		joiner    member.Member
		want      string // "" when it may join
		permanent bool
	}{
		{"the first", two, nil, m(4, "a", member.Joining), "", false},
		{"a zone among zones", sbr.KeepMajority{}, three, m(4, "a", member.Joining), "", false},
		{"no zone among none", sbr.KeepMajority{}, core, m(4, "", member.Joining), "", false},
		{"no zone among zones", sbr.KeepMajority{}, three, m(4, "", member.Joining), "", false},
		{"a zone among none", sbr.KeepMajority{}, core, m(4, "x", member.Joining), "", false},
		{"the dead do not count", sbr.KeepMajority{}, []member.Member{m(1, "a", member.Down)}, m(4, "", member.Joining), "", false},
		{"the third of a static quorum of 2", two, three[:2], m(4, "a", member.Joining), "", false},
		{"the fourth", two, three, m(4, "a", member.Joining), "with this node 4 members would count, and among more than 3 two sides could each have the static quorum of 2", false},
		{"the fourth when one is on its way out", two, []member.Member{three[0], three[1], m(3, "c", member.Exiting)}, m(4, "a", member.Joining), "", false},
		{"the fourth when one is down", two, []member.Member{three[0], three[1], m(3, "c", member.Down)}, m(4, "a", member.Joining), "", false},
		{"the second that counts", sbr.StaticQuorum{QuorumSize: 1, Role: "core"}, core, m(4, "", member.Joining, "core"), "with this node 2 members would count", false},
		{"one that does not count", sbr.StaticQuorum{QuorumSize: 1, Role: "core"}, core, m(4, "", member.Joining), "", false},
		{"other strategies have no limit", sbr.DownAll{}, three, m(4, "a", member.Joining), "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := strategyRefusal(tt.strategy, tt.members, tt.joiner)
			if tt.want == "" {
				if got != nil {
					t.Errorf("got %v, want it to be admitted", got)
				}
				return
			}
			if got == nil || !strings.Contains(got.Reason, tt.want) || got.Final() != tt.permanent {
				t.Errorf("got %+v, want a refusal (final %v) with %q", got, tt.permanent, tt.want)
			}
		})
	}
}

// When many nodes join together, only one gets the last place in a static quorum.
func TestJoinsCannotOutgrowStaticQuorum(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		r.change = func(c *Config) { c.Strategy = sbr.StaticQuorum{QuorumSize: 2} }
		nodes := r.form(2)
		var late []*node
		for i := range 6 {
			late = append(late, r.boot(addr(3+i)))
		}

		// Slow commits down, so that all nodes ask before the first one is accepted.
		r.slow(50*time.Millisecond, nodes...)
		errs := make(chan error, len(late))
		for _, n := range late {
			go func() { errs <- n.Join(r.within(20*time.Second), []string{nodes[0].self.Addr}) }()
		}

		refusals := 0
		for range late {
			if err := <-errs; err != nil {
				refusals++
				var refused *RefusedError
				if !errors.As(err, &refused) || refused.Final() || !strings.Contains(err.Error(), "wait until one has left") {
					t.Errorf("got %v, want a refusal that may be tried again", err)
				}
			}
		}

		if got := len(nodes[0].View().Members); refusals != len(late)-1 || got != 3 {
			t.Errorf("got %d refusals and %d members, want all but one refused and 3", refusals, got)
		}
		nodes[1].kill()
		r.await(testTimeout, "a place is free", func() bool {
			for _, n := range late {
				if n.generation.Load() == 0 && n.Join(r.within(10*time.Second), []string{nodes[0].self.Addr}) == nil {
					return true
				}
			}
			return false
		})
	})
}

func TestTooFewMembersForStaticQuorumLogsWarning(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		var out bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&out, nil))
		r.change = func(c *Config) { c.Strategy, c.Logger = sbr.StaticQuorum{QuorumSize: 3}, logger }
		r.form(3)
		r.stop()
		const want = `msg="fewer members than the static quorum: the loss of one stops the whole cluster"`
		if got := strings.Count(out.String(), want); got != 1 || !strings.Contains(out.String(), "members=2 quorum_size=3") {
			t.Errorf("got %d warnings, want one, when the second of three came: %s", got, out.String())
		}
	})
}

func TestValidateReportsAllConflictingSettings(t *testing.T) {
	self := member.Member{Node: member.Node{ID: "a", Addr: addr(1)}, Roles: []string{"front end"}}
	for _, tt := range []struct {
		name   string
		config Config
		want   []string
	}{
		{"much", Config{
			Strategy: sbr.StaticQuorum{Role: "bakend"}, KnownRoles: []string{"backend"},
			Timing: Timing{StableAfter: time.Second, Renew: time.Second, LeaderLease: 2 * time.Second, Patience: -1},
		}, []string{
			"quorum-size is 0: set it to more than half", `static-quorum counts the role "bakend", which is unknown (known are backend, front end)`,
			`role 0 is "front end"`, "StableAfter 1s is not above SessionTTL 3s", "SessionTTL 3s is below 5 x Renew (1s)",
			"LeaderLease 2s is longer than Heartbeat 1s", "Patience is -1ns",
		}},
		{"even number of voters", Config{MaxVoters: 8}, []string{"MaxVoters must be"}},
		{"too few voters", Config{MaxVoters: 3}, []string{"MaxVoters must be"}},
		{"strict without a store", Config{Strategy: sbr.KeepOldest{Strict: true}}, []string{"strict keep-oldest needs a store"}},
		{"a lease without a store", Config{Strategy: sbr.LeaseMajority{MinorityDelay: -1}}, []string{"lease-majority needs a store", "minority-delay is -1ns"}},
		{"a strategy of another kind", Config{Strategy: &sbr.KeepMajority{}}, []string{"use the struct itself"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.config.Self = self
			err := tt.config.ValidateSettings()
			for _, want := range append(tt.want, `role 0 is "front end"`) {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q in it", err, want)
				}
			}
		})
	}
}
