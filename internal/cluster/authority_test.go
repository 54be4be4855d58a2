package cluster

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// latePush returns a push that takes a shard from its owner, as a leader sends it after a commit.
func latePush(t *testing.T, by *node, to member.NodeID, generation, term uint64) wire.Push {
	t.Helper()
	row := by.row(0)
	raw, err := wire.EncodeCommand(table.Place{Ops: []placement.Op{{Kind: placement.OrderMove, Key: shard(0), Node: to, Epoch: row.Epoch}}})
	if err != nil {
		t.Fatal(err)
	}
	index := by.replica.Index()
	return wire.Push{Generation: generation, Term: term, Leader: by.self, Prev: index, Entries: []wire.Entry{{Index: index + 1, Command: raw}}}
}

// refusal sends a push from one node to another and returns the reason of the refusal.
func (r *rig) refusal(from, to *node, p wire.Push) string {
	r.t.Helper()
	payload, err := wire.EncodePush(p)
	if err != nil {
		r.t.Fatal(err)
	}
	raw, err := from.transport.AskAddr(r.within(testTimeout), to.self.Addr, servicePush, payload)
	if err != nil {
		return err.Error()
	}
	reply, err := wire.DecodePushReply(raw)
	if err != nil {
		r.t.Fatal(err)
	}
	return reply.Refusal
}

func TestOnlyCurrentLeaderChangesTable(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		var out logtest.Buffer
		r.change = func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&out, nil)) }
		nodes := r.form(3)
		old := leader(nodes...)
		rest := without(nodes, old)
		term := old.leading.Load().term
		r.cutOff(old, rest...)
		r.await(testTimeout, "another leads", func() bool { return leader(rest...) != nil })
		lead := leader(rest...)
		follower := without(rest, lead)[0]
		r.await(testTimeout, "the other follows it", func() bool { return follower.replica.Leader().Node == lead.self })
		r.net.Heal()
		before := follower.row(0)
		generation := follower.View().Generation
		for name, tt := range map[string]struct {
			from *node
			p    wire.Push
			want string
		}{
			"a leader that was deposed":         {old, latePush(t, old, old.self.ID, generation, term), "led in term"},
			"a leader of an earlier generation": {old, latePush(t, old, old.self.ID, generation-1, term+100), "does not take part in generation"},
			"a leader of a later generation":    {old, latePush(t, old, old.self.ID, generation+1, term+100), "does not take part in generation"},
			"a node that poses as the leader":   {old, latePush(t, lead, old.self.ID, generation, term+100), "in whose name it speaks"},
		} {
			if got := r.refusal(tt.from, follower, tt.p); !strings.Contains(got, tt.want) {
				t.Errorf("%s: got refusal %q, want %q in it", name, got, tt.want)
			}
			if after := follower.row(0); after.Owner != before.Owner || after.Epoch != before.Epoch || after.State != before.State {
				t.Errorf("%s moved the shard: got %+v, want %+v", name, after, before)
			}
			if !strings.Contains(out.String(), tt.want) {
				t.Errorf("%s: got log %q, want the reason %q", name, out.String(), tt.want)
			}
		}
	})
}

func TestMemberCannotActForAnother(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		lead := leader(nodes...)
		one, other := without(nodes, lead)[0], without(nodes, lead)[1]
		ask := func(what string, payload []byte, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			service := servicePropose
			if what == "renewal" {
				service = serviceRenew
			}

			raw, err := one.transport.Ask(r.within(testTimeout), lead.self, service, payload)
			if err != nil {
				t.Fatal(err)
			}
			reply, err := wire.DecodeLeaderReply(raw)
			if err != nil || reply.OK || !strings.Contains(reply.Refusal, "may not speak for") {
				t.Errorf("%s: got %+v, %v, want a refusal", what, reply, err)
			}
		}
		p, err := wire.EncodePropose(wire.Propose{Generation: lead.View().Generation, ID: other.self.ID, Status: member.Leaving})
		ask("proposal", p, err)
		p, err = wire.EncodeRenew(wire.Renew{ID: other.self.ID, Generation: lead.View().Generation})
		ask("renewal", p, err)
		if m, _ := lead.View().Find(other.self.ID); m.Status != member.Up {
			t.Errorf("got status %s, want up", m.Status)
		}
	})
}
