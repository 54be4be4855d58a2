package sim_test

import (
	"cmp"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/sim"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/mutant"
)

var (
	mutate = flag.String("mutations", "",
		"plant the bugs whose names match this pattern, one by one, and see them caught; '.' takes many minutes; none by default")
	hunt  = flag.Int("hunt", 0, "run histories until one finds something, at most this many; used by -mutations")
	seeds = flag.Int("mutation-seeds", 500, "histories within which a planted bug must be caught")
)

// mutation is a bug to plant.
type mutation struct {
	name    string
	patches []mutant.Patch
	// pkg and test identify the test that must catch a bug that needs rarer timing than random
	// histories produce. They are empty if the histories must catch it.
	pkg, test string
}

var mutations = []mutation{
	{name: "no session check", patches: []mutant.Patch{
		{"sharding/host.go", "return h.valid.Load() && h.slot.region.regions.cfg.Cluster.SessionValid()", "return h.valid.Load()"},
		{"sharding/entity.go", "if !regions.cfg.Cluster.SessionValid() {", "if false && !regions.cfg.Cluster.SessionValid() {"},
	}},
	{name: "renewals confirmed without a quorum", patches: []mutant.Patch{
		{"internal/cluster/renewals.go", "return l.raft.Barrier(raftnet.Timeout).Error", "return func() error { _ = raftnet.Timeout; return nil }"},
	}},
	{name: "a new leader does not wait for old sessions", patches: []mutant.Patch{
		{"internal/protocol/floor.go", "l.book.SetFloor(at)", "l.book.SetFloor(time.Time{})"},
	}},
	{name: "sessions expire at half their time", patches: []mutant.Patch{
		{"internal/protocol/session/timing.go", "return d * 1041 / 1000", "return d / 2"},
	}},
	{name: "session counted from the answer", patches: []mutant.Patch{
		{"internal/protocol/session.go", "session.Extend(s.until, sent, s.timing.TTL)", "session.Extend(s.until, f.Now, s.timing.TTL)"},
	}, pkg: "./internal/protocol", test: "TestSessionCountsFromRequest"},
	{name: "expiry not awaited by the expired", patches: []mutant.Patch{
		{"internal/protocol/session/timing.go", "return applied >= expired", "return true"},
	}, pkg: "./internal/cluster", test: "TestExpiredMemberMustSeeItsShardsMoveBeforeNewSession"},
	{name: "confirmed while an expiry is in doubt", patches: []mutant.Patch{
		{"internal/protocol/leader.go", "if e.Outcome != Unknown {", "if true {"},
	}, pkg: "./internal/protocol", test: "TestRenewalRefusedWhileExpiryInDoubt"},
	{name: "a session is renewed while it is ended", patches: []mutant.Patch{
		{"internal/protocol/session/book.go", "return !b.expiring[id] && b.ending[id] == 0", "return b.ending[id] == 0"},
	}, pkg: "./internal/protocol/session", test: "TestRenewalRefusedWhileExpiryPending"},
	{name: "a push with a gap is applied", patches: []mutant.Patch{
		{"internal/cluster/internal/replica/replica.go", "if len(p.Entries) > 0 && p.Prev > r.table.Index {", "if false {"},
	}},
	{name: "journal without a fence", patches: []mutant.Patch{
		{"persistence/journal/memory/memory.go", "f.token != a.Token {", "f.token != a.Token && false {"},
	}},
	{name: "fence without the activation count", patches: []mutant.Patch{
		{"persistence/journal/memory/memory.go", "f.token != a.Token {", "f.token.Generation != a.Token.Generation || f.token.Epoch != a.Token.Epoch {"},
	}},
	{name: "no new claim after a write in doubt", patches: []mutant.Patch{
		{"persistence/internal/shardlog/fence.go", "defer f.mu.Unlock()\n\tf.held = false", "defer f.mu.Unlock()"},
	}},
	{name: "a write in doubt is said not to have run", patches: []mutant.Patch{
		{"persistence/outcome.go", `sharding.Errorf(sharding.Lost, "the result of the write`, `sharding.Errorf(sharding.Unavailable, "the result of the write`},
	}},
	{name: "command ids are forgotten", patches: []mutant.Patch{
		{"persistence/journal/memory/memory.go", "if c, ok := st.commands[record.ID]; ok {", "if c, ok := st.commands[record.ID]; ok && false {"},
	}},
	{name: "generation formed without proof", patches: []mutant.Patch{
		{"internal/protocol/newcomer.go", "return ProbeVoters", "return ClaimNext"},
	}, pkg: "./internal/protocol", test: "TestNewcomerFormsOnlyWhenNoOtherClusterMayContinue"},
	{name: "a new generation does not wait for old sessions", patches: []mutant.Patch{
		{"internal/protocol/newcomer.go", "return n.Row.OwnedBy(n.Self) || !n.isVacant()", "return false"},
	}, pkg: "./internal/cluster", test: "TestNewGenerationWaitsForOldSessions"},
	{name: "generation claimed without compare-and-set", patches: []mutant.Patch{
		{"persistence/journal/memory/memory.go", "if row.Version != old {", "if row.Version != old && false {"},
		{"internal/protocol/newcomer.go", "return ProbeVoters", "return ClaimNext"},
	}},
	{name: "voter changes are not registered", patches: []mutant.Patch{
		{"internal/protocol/voters.go", "c.desired = l.claim.scheduleWrite()", "c.desired = 0"},
	}, pkg: "./internal/protocol", test: "TestVotersAreRegisteredBeforeTheyChange"},
	{name: "no target incarnation on the wire", patches: []mutant.Patch{
		{"internal/remote/handshake.go", "case h.GetToId() != string(e.self.ID):", "case false:"},
		{"internal/remote/handshake.go", `case want != "" && w.GetId() != string(want):`, "case false:"},
	}, pkg: "./internal/remote", test: "TestTransportSuiteInMemory"},
	{name: "framing: payloads share the read buffer", patches: []mutant.Patch{
		{"internal/remote/packets.go", "b := make([]byte, size)", "b, _ := p.in.Peek(int(size))"},
	}},
	{name: "handshake: the reply to a probe has the ID of the caller", patches: []mutant.Patch{
		{"internal/remote/handshake.go", "== purposeProbe:\n", "== purposeProbe:\nw.Id = h.GetFromId()\n"},
	}},
	{name: "calls of any epoch are taken", patches: []mutant.Patch{
		{"sharding/inbound.go", "h.epoch == q.Epoch && h.generation == q.Generation && !h.returnQueued.Load()", "!h.returnQueued.Load()"},
	}, pkg: "./sharding", test: "TestCallForEarlierEpochIsRefused"},
	{name: "refused calls may be overtaken", patches: []mutant.Patch{
		{"sharding/host.go", "round := h.sessionLosses.Load()\n\treturn round != 0 && h.probedInRound[id] != round", "return false"},
		{"sharding/host.go", "if _, ok := h.slot.suspects[id]; ok {", "if _, ok := h.slot.suspects[id]; ok && false {"},
	}, pkg: "./sharding", test: "TestReturnedCallIsNotOvertaken"},
	{name: "a call runs although its entity started too late", patches: []mutant.Patch{
		{"sharding/entity.go", "during the start.\n\t\tif !e.host.Valid() {", "during the start.\n\t\tif false {"},
	}},
	{name: "a generation is over without proof", patches: []mutant.Patch{
		{"internal/protocol/generation/row.go", "left >= len(set)/2+1 {", "left > len(set) {"},
	}, pkg: "./internal/protocol/generation", test: "TestGenerationIsOverWhenNoVoterSetHasQuorum"},
	{name: "raft streams of any generation are taken", patches: []mutant.Patch{
		{"internal/cluster/internal/raftnet/streams.go", "to == nil || to.generation != g {", "to == nil {"},
	}, pkg: "./internal/cluster/internal/raftnet", test: "TestStreamReachesOnlyItsGeneration"},
	{name: "deaths are believed without proof", patches: []mutant.Patch{
		{"internal/cluster/failure_detector.go", "case remote.Unknown:", "case remote.Unknown:\n\t\tp.Evidence = protocol.ProvedDead"},
	}},
	{name: "the error of a call that a function makes is that of its command", patches: []mutant.Patch{
		{"sharding/effects.go", "case nested == nil:\n\t\treturn err", "case true:\n\t\treturn err"},
	}},
	{name: "a refusal after a change is passed on", patches: []mutant.Patch{
		{"sharding/effects.go", "case nested.Code == Rejected && !changed:", "case nested.Code == Rejected:"},
	}},
	{name: "what a function sends gets no id", patches: []mutant.Patch{
		{"sharding/invocation.go", "case v == nil || m.Holds:", "case true:"},
	}},
	{name: "a function that runs again has another key", patches: []mutant.Patch{
		{"internal/call/once/invocation.go", `unicode15.Appendf(nil, "%q %q", v.cfg.Caller, v.cfg.ID)`, `unicode15.Appendf(nil, "%p", v)`},
	}},
	{name: "a command that ended runs its function again", patches: []mutant.Patch{
		{"persistence/dedup.go", "case ran:", "case ran && false:"},
	}, pkg: "./persistence", test: "TestRepeatedCommandDoesNotRunItsFunctionAgain"},
	{name: "a result that is not stored has not run", patches: []mutant.Patch{
		{"persistence/outcome.go", "coded.Code.MayHaveRun() || !sharding.MayHaveSideEffects(ctx) {", "true {"},
	}},
	{name: "batch: a failed write is acknowledged", patches: []mutant.Patch{
		{"persistence/batch.go", "errs[i] = results[at]\n\t\tif errs[i] != nil {", "errs[i] = nil\nif results[at] != nil {"},
	}},
	{name: "transaction: a write in doubt is not fenced", patches: []mutant.Patch{
		{"persistence/transact_run.go", "if local.uncertain || ", "if "},
	}},
	{name: "transaction: the store writes each append as it checks it", patches: []mutant.Patch{
		{"persistence/journal/memory/memory.go", "\t\t\treturn err\n\t\t}\n\t}\n\n\tfor i := range batch {\n\t\tif !batch[i].Empty() {", "\t\t\treturn err\n\t\t}\n\t\tif !batch[i].Empty() {"},
	}},
	{name: "transaction: a failed retry ignores the earlier run", patches: []mutant.Patch{
		{"persistence/transact_run.go", `if t.CommandID != "" && isFinal(local.err) {`, "if false {"},
	}},
}

// TestPlantedBugsAreCaught plants each bug in a build of its own, and checks that a history or the
// bug's test fails.
func TestPlantedBugsAreCaught(t *testing.T) {
	if *mutate == "" {
		t.Skip("select bugs with -mutations, or run '.ci/run planted'")
	}
	wanted, err := regexp.Compile(*mutate)
	if err != nil {
		t.Fatal(err)
	}

	planted := 0
	for _, m := range mutations {
		if wanted.MatchString(m.name) {
			planted++
			t.Run(m.name, m.mustBeCaught)
		}
	}

	if planted == 0 {
		t.Errorf("no planted bug has a name like %q", *mutate)
	}
}

// caught matches the output of a test that has detected a bug.
var caught = regexp.MustCompile(`(?m)^(caught|panic:|--- FAIL:) .*$`)

func (m mutation) mustBeCaught(t *testing.T) {
	pkg, args := m.pkg, []string{"-test.run", "^" + m.test + "$"}
	if m.test == "" {
		pkg, args = "./internal/dev/sim", []string{"-test.run", "^TestHunt$", "-hunt", fmt.Sprint(*seeds)}
	}
	out := mutant.Run(t, "../../..", pkg, m.patches, append(args, "-test.timeout", "1h")...)
	report := caught.FindString(out)
	if report == "" || strings.HasPrefix(report, "panic: test timed out") {
		t.Fatalf("not caught by %v in %s: %s", args, pkg, cmp.Or(report, lastLine(out)))
	}
	t.Log(report)
}

// TestPlantedBugsMatchSources fails if a patch no longer fits its file.
func TestPlantedBugsMatchSources(t *testing.T) {
	for _, m := range mutations {
		if _, err := mutant.Sources("../../..", m.patches); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

func lastLine(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return lines[len(lines)-1]
}

// TestHunt runs in the process that has the bug.
func TestHunt(t *testing.T) {
	if *hunt == 0 {
		t.Skip("TestPlantedBugsAreCaught runs this test")
	}
	for s := range uint64(*hunt) {
		r := sim.Run(t, sim.Options{Seed: s + 1})
		if len(r.Violations) > 0 {
			fmt.Printf("caught by seed %d: %s\n", s+1, strings.TrimSpace(r.Violations[0].String()))
			return
		}
	}
}
