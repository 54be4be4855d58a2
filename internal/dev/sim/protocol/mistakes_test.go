package protocol_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/sim/protocol"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/mutant"
)

// mistake is a change of the rules that looks right and is wrong. Histories must find it, as
// they find the bugs of the simulated node (protocol.Mutations).
type mistake struct {
	name    string
	patches []mutant.Patch
	script  string // that brings it out, "" for none
}

var mistakes = []mistake{
	{"a session that is being revoked is renewed", []mutant.Patch{
		{"internal/protocol/session/book.go", "return !b.expiring[id] && b.ending[id] == 0", "return !b.expiring[id]"},
	}, ""},
	{"a member that is ordered down is downed at once", []mutant.Patch{
		{"internal/protocol/orders.go", " && l.book.Ended(id, f.Now)", ""},
	}, ""},
	{"a stuck owner loses its shards at once", []mutant.Patch{
		{"internal/protocol/stuck.go", " && l.book.Ended(id, f.Now) && l.endSession(", " && l.endSession("},
	}, ""},
	{"the wait of a lossy recovery counts from the floor", []mutant.Patch{
		{"internal/protocol/session/book.go", "now.Sub(b.began) >=", "now.Sub(b.floor) >="},
	}, ""},
	{"a claim with the same number counts as the own one", []mutant.Patch{
		{"internal/protocol/newcomer.go", "have.Generation == next.Generation && have.OwnedBy(self)", "have.Generation == next.Generation"},
	}, ""},
	{"one of three voters counts as half", []mutant.Patch{
		{"sbr/judge.go", "2*here < len(voters)", "here < len(voters)/2"},
	}, ""},
	{"a bare majority elsewhere counts as none", []mutant.Patch{
		{"sbr/judge.go", "elsewhere >= quorum &&", "elsewhere > quorum &&"},
	}, ""},
	{"long silence counts as death", []mutant.Patch{
		{"internal/protocol/failure_detector.go", "d.emit(Noticed{Node: x.node, News: Unreachable})", `d.applyEvidence(f, x, x.node.ID, ProvedDead, "it does not answer")`},
	}, ""},
	{"a failed read of the claim is awaited for ever", []mutant.Patch{
		{"internal/protocol/recovery.go", "if e.Ref == r.pendingRead {", "if e.Ref == r.pendingRead && e.OK {"},
	}, ""},
	{"voters change after any write of the claim", []mutant.Patch{
		{"internal/protocol/claim.go", "c.ref == 0 && c.desired <= w.desired", "c.ref == 0"},
	}, ""},
	{"a confirmation counts for the request after it", []mutant.Patch{
		{"internal/protocol/session.go", "sent, ok := s.sent[e.Ref]", "sent, ok := s.sent[max(e.Ref, s.asking)]"},
	}, ""},
	{"a commit confirms renewals that arrived after it began", []mutant.Patch{
		{
			"internal/protocol/leader.go", "p := l.proposed[i]\n",
			"p := l.proposed[i]\n\tif p.kind == confirmation {\n\t\tp.batch, l.waiting = append(p.batch, l.waiting...), nil\n\t}\n",
		},
	}, protocol.Replaced},
	{"the last leader does not wait for others that leave", []mutant.Patch{
		{
			"internal/protocol/entry.go", "return len(Followers(members, self)) == 0",
			"return !slices.ContainsFunc(Followers(members, self), func(m member.Member) bool { return m.Status <= member.Up })",
		},
	}, ""},
	{"a successor counts from the oldest contact", []mutant.Patch{
		{"internal/protocol/generation/roll.go", "a.Age < age", "a.Age > age"},
	}, protocol.Halved},
	{"voters that a node knew before settle a change", []mutant.Patch{
		{"internal/protocol/generation/row.go", "index > r.Since && sameNodes", "sameNodes"},
	}, protocol.ComesAndGoes},
	{"the voters after a change do not count yet", []mutant.Patch{
		{"internal/protocol/generation/roll.go", "side.NextVoters = IDs(s.Row.Next)", "side.NextVoters = nil"},
	}, protocol.GrowsUnseen},
	{"shards go to members that do not have their type", []mutant.Patch{
		{"cluster/member/member.go", "ok && !t.Calls && t.Shards >= shards", "ok || !t.Calls"},
	}, ""},
	{"a leaving member waits for others that do not have the type", []mutant.Patch{
		{"internal/protocol/entry.go", "m.Hosts(name, role, len(rows))", "m.HasRole(role)"},
	}, ""},
	{"sessions are confirmed after a dissolution", []mutant.Patch{
		{"internal/protocol/leader.go", "case t.Dissolved != \"\":\n\t\treturn Reply", "case t.Dissolved == \"never\":\n\t\treturn Reply"},
	}, protocol.Yields},
	{"a refusal needs no confirmation by the store", []mutant.Patch{
		{"internal/protocol/generation/roll.go", "s.Quiet || !s.Store", "true || !s.Store"},
	}, protocol.RefusedMember},
	{"a newcomer needs no confirmation by the store", []mutant.Patch{
		{"internal/protocol/newcomer.go", "case n.Quiet:", "case true:"},
	}, protocol.RefusedJoiner},
	{"a refusal needs no witness", []mutant.Patch{
		{"internal/protocol/witnesses.go", "if !e.Confirms {", "if false {"},
	}, protocol.RefusedInTurn},
	{"one witness of a refusal is enough", []mutant.Patch{
		{"internal/protocol/witnesses.go", "d.nextRef(), len(witnesses)", "d.nextRef(), 1"},
	}, protocol.RefusedPaths},
	{"a refusal counts if there is no witness", []mutant.Patch{
		{"internal/protocol/witnesses.go", "== 0 {\n\t\td.retractBelief(f, x)", "== 0 {\n\t\tx.confirmed = f.Now\n\t\td.believeDead(f, x, \"refused\")"},
	}, protocol.RefusedPaths},
	{"an isolated node gets no time to suspend itself", []mutant.Patch{
		{"internal/protocol/witnesses.go", "x.probed.Before(second)", "false"},
	}, protocol.RefusedMember},
	{"a new leader counts voters that it has not heard", []mutant.Patch{
		{"internal/protocol/voters.go", "l.book.Heard(v.ID) && ", ""},
	}, protocol.LeavesBesideSilent},
	{"a restored member counts as silent since before", []mutant.Patch{
		{"internal/protocol/session/book.go", "delete(b.ending, id)\n\t\tb.last[id] = now", "delete(b.ending, id)"},
	}, protocol.Restored},
}

const repository = "../../../.."

// TestMistakePatchesMatchSources fails if a patch no longer fits its file.
func TestMistakePatchesMatchSources(t *testing.T) {
	for _, m := range mistakes {
		if _, err := mutant.Sources(repository, m.patches); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

var violation = regexp.MustCompile(`(?m)seed (\d+): (.*)$|^panic: .*$`)

// mustBeFound plants the mistake and runs histories until one of them finds it.
func (m mistake) mustBeFound(t *testing.T) {
	test, histories := "^TestProtocolInvariants$", *hunt
	if m.script != "" { // a script is played for a tenth of the histories
		test, histories = "^TestScriptsEndInTime$/^"+strings.ReplaceAll(m.script, " ", "_")+"$", 10**hunt
	}
	run := func(args ...string) string {
		return mutant.Run(t, repository, "./internal/dev/sim/protocol", m.patches, append(args, "-test.run", test, "-test.timeout", "0")...)
	}
	if *seed != 0 {
		if *mutations == quickMutations {
			t.Skip("-seed without -mutations selects a history without bugs")
		}
		t.Log(run("-test.v", "-seed", fmt.Sprint(*seed)))
		return
	}

	began := time.Now()
	out := run("-first", "1", "-histories", fmt.Sprint(histories), "-most", "1")
	var found uint64
	var by string
	for _, v := range violation.FindAllStringSubmatch(out, -1) {
		s, err := strconv.ParseUint(v[1], 10, 64)
		if err != nil { // the rules panic
			t.Log(v[0])
			return
		}
		if found == 0 || s < found {
			found, by = s, v[2]
		}
	}

	if found == 0 {
		t.Errorf("not found in %d histories: %s", *hunt, out)
		return
	}
	t.Logf("%-40s seed %3d (%v): %s", m.name, found, time.Since(began).Round(time.Millisecond), by)
}
