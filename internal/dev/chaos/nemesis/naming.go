package nemesis

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// Naming specifies how a service must report a fault. It must report a problem of one of the Kinds
// before Within has passed, with a description that matches Says and a remedy that matches Do.
type Naming struct {
	// Fault describes the fault as an operator would.
	Fault string
	// Causes lists the kinds of fault that produce it in a run.
	Causes []Kind
	// Test identifies a package and a test that reproduce the fault in virtual time. It is set if that
	// test checks more than a run does.
	Test string

	Within time.Duration
	Kinds  []problems.Kind
	// Says and Do are regular expressions for [problems.Problem.What] and Do.
	Says, Do string
	// Brings lists other problems that the fault may cause.
	Brings []problems.Kind
	Ends   Ending
}

// Ending describes how a problem is resolved.
type Ending string

// The ways in which a problem is resolved.
const (
	// ByItself means that the problem resolves automatically.
	ByItself Ending = "by itself"
	// ByRemedy means that an operator must apply the remedy.
	ByRemedy Ending = "by its remedy"
	// ByCommand means that the remedy is a command, which an operator must run.
	ByCommand Ending = "by its command"
)

// Namings returns the faults that a service must report. Runs check the entries that have Causes.
func Namings() []Naming {
	const soon, minute = 10 * time.Second, time.Minute
	kinds := func(k ...problems.Kind) []problems.Kind { return k }
	const diagnosis = "internal/node/diagnosis."
	const look, database = `check that .* is running|last log lines and exit code|check the network`, `check that the database is running`
	const silent = `the store (is not responding|has not responded)`
	// These problems follow when nodes are missing, or have stopped because the store is unavailable.
	missing := kinds(problems.NodeGone, problems.NodeSilent, problems.NodeCutOff, problems.NoMajority, problems.CallsWaiting, problems.StepFailing)
	stopped := append(kinds(problems.AllStopped, problems.StoreRefuses, problems.StoreAway, problems.NodeNotReady), missing...)

	return []Naming{
		{
			Fault: "a node dies", Causes: []Kind{Kill, KillLeader, KillTwo, DNSStale, ECSThrottled}, Within: soon,
			Kinds: kinds(problems.NodeGone), Says: `died`, Do: `last log lines and exit code`, Ends: ByItself, Brings: missing,
		},
		{
			Fault: "a node hangs", Causes: []Kind{Pause, PauseLeader, Freeze}, Within: soon,
			Kinds: kinds(problems.NodeSilent, problems.NodeGone), Says: `is not responding|died`, Do: look, Ends: ByItself, Brings: missing,
		},
		{
			Fault: "a node is starved of CPU", Causes: []Kind{Starve}, Within: soon,
			Kinds: kinds(problems.NodeStarved, problems.NodeSilent, problems.NodeGone), Says: `too little CPU|is not responding|died`, Do: `^holdfast drain |` + look, Ends: ByCommand, Brings: missing,
		},
		{
			Fault: "a node is close to its memory limit", Causes: []Kind{Squeeze}, Within: soon,
			Kinds: kinds(problems.MemoryShort), Says: `uses (9\d|100) % of its container's memory`, Do: `^add memory or nodes`, Ends: ByRemedy, Brings: missing,
		},
		{
			Fault: "a certificate is about to expire", Causes: []Kind{Certificate}, Within: soon,
			Kinds: kinds(problems.CertificateEnd), Says: `the certificate in .* expires at`, Do: `replace the certificate and its key`, Ends: ByRemedy,
		},
		{
			Fault: "the network is cut in two", Causes: []Kind{CutZone, CutLeader, Bridge, Ring, Vanish}, Within: soon,
			Kinds: kinds(problems.NodeCutOff, problems.NodeSilent, problems.NodeGone), Says: `cannot reach a leader|is not responding|died`, Do: look, Ends: ByItself, Brings: missing,
		},
		{
			Fault: "the network is cut in three", Causes: []Kind{CutZones}, Within: soon,
			Kinds: kinds(problems.NodeCutOff, problems.NoMajority), Says: `cannot reach a leader|have no majority`, Do: `check the network|make sure that new nodes start`, Ends: ByItself, Brings: stopped,
		},
		{
			Fault: "the network is cut one way", Causes: []Kind{CutOneWay}, Within: soon,
			Kinds: kinds(problems.NodeCutOff, problems.NodeSilent, problems.NodeGone), Says: `cannot reach a leader|is not responding|died`, Do: look, Ends: ByItself, Brings: missing,
		},
		{
			Fault: "the clocks are apart", Causes: []Kind{ClockJump}, Within: soon,
			Kinds: kinds(problems.ClockWrong), Says: `the clock of .* (ahead|behind|differs)`, Do: `set the clock`, Ends: ByRemedy,
		},
		{
			Fault: "half of the nodes die", Causes: []Kind{KillHalf}, Within: soon,
			Kinds: kinds(problems.NoMajority), Says: `died: the others have no majority`, Do: `make sure that new nodes start`, Ends: ByItself, Brings: stopped,
		},
		{
			// No node is left to report this. The alert reports it, and later so do the first nodes that start.
			Fault: "all nodes die", Causes: []Kind{KillAll}, Test: "internal/telemetry.TestPromtoolFiresOnlyExpectedAlerts", Within: minute,
			Kinds: kinds(problems.AllStopped), Says: `all nodes of .* were down`, Do: `start the nodes`, Ends: ByItself, Brings: stopped,
		},
		{
			Fault: "the store is away for seconds", Causes: []Kind{StoreDown}, Within: soon,
			Kinds: kinds(problems.StoreAway), Says: silent, Do: database, Ends: ByItself, Brings: stopped,
		},
		{
			Fault: "the store is away for minutes", Causes: []Kind{StoreGone}, Within: soon,
			Kinds: kinds(problems.StoreAway), Says: silent, Do: database, Ends: ByItself, Brings: append(kinds(problems.ViewStale), stopped...),
		},
		{
			Fault: "the store fails over to another server", Causes: []Kind{StoreMoved}, Within: soon,
			Kinds: kinds(problems.StoreAway, problems.StoreRefuses), Says: `the store`, Do: database + `|fix the cause shown in the error`, Ends: ByItself, Brings: stopped,
		},
		{
			Fault: "the store's password was replaced", Causes: []Kind{Password}, Within: soon,
			Kinds: kinds(problems.StoreRefuses), Says: `the store is rejecting .*password`, Do: `fix the cause shown in the error`, Ends: ByRemedy, Brings: stopped,
		},
		{
			Fault: "the disk of the store is full", Causes: []Kind{DiskFull}, Within: soon,
			Kinds: kinds(problems.StoreRefuses), Says: `the store is rejecting writes: .*(full|space)`, Do: `fix the cause shown in the error`, Ends: ByRemedy,
			Brings: append(kinds(problems.ViewFailing), stopped...), // a view's table can need a new page before the journal does
		},
		{
			Fault: "an entity gets too many calls", Causes: []Kind{HotEntity}, Test: diagnosis + "TestOverloadedEntityIsReported", Within: soon,
			Kinds: kinds(problems.EntityHot), Says: `receives more calls than it can handle`, Do: `^holdfast hot`, Ends: ByItself,
		},
		{
			Fault: "an entity cannot be read", Causes: []Kind{Damaged}, Test: diagnosis + "TestUnloadableEntityIsReported", Within: soon,
			Kinds: kinds(problems.EntityDamaged), Says: `cannot be loaded`, Do: `^holdfast journal inspect `, Ends: ByRemedy,
		},
		{
			Fault: "a view fails", Causes: []Kind{View}, Test: diagnosis + "TestFailingViewIsReportedUntilItRecovers", Within: soon,
			Kinds: kinds(problems.ViewFailing), Says: `is not making progress`, Do: `repair the table or the handler`, Ends: ByRemedy,
		},
		{
			Fault: "a partner fails", Causes: []Kind{Partner}, Test: diagnosis + "TestFailingPartnerIsReportedUntilItRecovers", Within: soon,
			Kinds: kinds(problems.StepFailing), Says: `a step is failing`, Do: `^holdfast workflows list `, Ends: ByItself, Brings: kinds(problems.EntityDamaged),
		},
		{
			Fault: "a release crashes", Causes: []Kind{Crashing}, Test: diagnosis + "TestCrashingReleaseIsReported", Within: soon,
			Kinds: kinds(problems.NodeGone), Says: `died .* after starting`, Do: `last log lines and exit code`, Ends: ByRemedy, Brings: kinds(problems.RequestsFail),
		},
		{
			Fault: "a release is never ready", Causes: []Kind{Unready}, Test: diagnosis + "TestNeverReadyReleaseIsReported", Within: soon,
			Kinds: kinds(problems.NodeNotReady), Says: `is not ready`, Do: `roll it back`, Ends: ByRemedy,
		},
		{
			Fault: "a release is ready and wrong", Causes: []Kind{Wrong}, Test: diagnosis + "TestReadyButFailingReleaseIsReported", Within: soon,
			Kinds: kinds(problems.RequestsFail), Says: `of its requests with an error`, Do: `roll it back`, Ends: ByRemedy,
		},
	}
}

// NamingOf returns the entry for a kind, and false if the service need not report that kind.
func NamingOf(k Kind) (Naming, bool) {
	all := Namings()
	i := slices.IndexFunc(all, func(n Naming) bool { return slices.Contains(n.Causes, k) })
	if i < 0 {
		return Naming{}, false
	}
	return all[i], true
}
