package coordinatedshutdown

import "strconv"

// Reason is why the node stops. Numbers and exit codes are fixed; new reasons are added
// at the end.
type Reason uint8

// The reasons. See the package documentation for the table of exit codes.
const (
	// Requested means that the program requested the shutdown.
	Requested Reason = iota
	// Terminated: SIGTERM, which is how ECS stops a task.
	Terminated
	// Interrupted: SIGINT.
	Interrupted
	// ClusterLeaving: an operator or another node asked this node to leave.
	ClusterLeaving
	// ClusterDowning: the cluster declared the node down.
	ClusterDowning
	// QuorumLost: the cluster lost its quorum and must not continue without it.
	QuorumLost
	// JoinFailed: the node could neither join nor form a cluster in time.
	JoinFailed
	// Incompatible: the cluster's settings or version differ from the node's.
	Incompatible
	// BindFailed: the node could not listen on an address.
	BindFailed
	// StoreLost: the durable store has been unreachable for too long.
	StoreLost
	// Internal: a bug.
	Internal
	// Superseded: a newer generation of the cluster runs without this node.
	Superseded
	// Dissolved: after a network partition, this node was on the side with the majority,
	// but the split-brain strategy stopped that side. The strategy either prefers another
	// side or stops all sides.
	Dissolved
	// ManagementFailed: the node could not listen on the management address.
	ManagementFailed
	reasonCount
)

// CustomReason is the first number for a program's own reasons, see Config.Reasons.
const CustomReason Reason = 128

// ReasonFacts holds the log name and exit code of a reason.
type ReasonFacts struct {
	// Name is the name of a custom reason. It is ignored for standard reasons.
	Name     string
	ExitCode int
}

// factsOf returns the facts of a reason, including changes by Config.Reasons.
func (s *Shutdown) factsOf(r Reason) ReasonFacts {
	name, code := reasonFacts(r)
	f := ReasonFacts{Name: name, ExitCode: code}
	if own, ok := s.reasons[r]; ok {
		f.ExitCode = own.ExitCode
		if r >= CustomReason {
			f.Name = own.Name
		}
	}
	return f
}

// reasonFacts returns name and exit code. The codes avoid 0 to 2, which the runtime and
// flag parsing use, and 125 and above, which shells and container runtimes use.
func reasonFacts(r Reason) (name string, exitCode int) {
	switch r {
	case Requested:
		return "requested", 0
	case Terminated:
		return "terminated", 0
	case Interrupted:
		return "interrupted", 0
	case ClusterLeaving:
		return "cluster-leaving", 0
	case ClusterDowning:
		return "cluster-downing", 10
	case QuorumLost:
		return "quorum-lost", 11
	case JoinFailed:
		return "join-failed", 12
	case Incompatible:
		return "incompatible", 13
	case BindFailed:
		return "bind-failed", 14
	case StoreLost:
		return "store-lost", 15
	case Internal:
		return "internal", 16
	case Superseded:
		return "superseded", 17
	case Dissolved:
		return "dissolved", 18
	case ManagementFailed:
		return "management-failed", 19
	case reasonCount, CustomReason:
	}
	return "reason-" + strconv.Itoa(int(r)), 16
}

// String returns the name used in logs.
func (r Reason) String() string { name, _ := reasonFacts(r); return name }

// ExitCode returns the default process exit code for this reason. ECS counts a
// nonzero code as a failure.
func (r Reason) ExitCode() int { _, code := reasonFacts(r); return code }

// ExitSecondInterrupt is the exit code after a second SIGINT, the same as a shell's.
const ExitSecondInterrupt = 130
