package experiment

import (
	"cmp"
	"context"
	"fmt"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
)

// WarningPrefix starts the names of the entries in a result's checks that must be shown next to the verdict.
const WarningPrefix = "warning: "

// subject identifies a check. The report shows it if the check has failed or was skipped.
type subject string

const (
	subjectResponses   subject = "responses under load"
	subjectUpdate      subject = "old data on the new build"
	subjectTotals      subject = "totals of shared entities"
	subjectReads       subject = "final reads after the faults"
	subjectDurability  subject = "final reads on new nodes"
	subjectIdempotency subject = "repeated writes"
	subjectNodes       subject = "health of the nodes"
	subjectCommand     subject = "the command of --check"
	subjectJournal     subject = "the journal"
)

func (r *run) startCheck(s subject, phaseName string) {
	r.checking = s
	r.lateRepeats.Store(0)
	r.startPhase(phaseName)
}

// recordCheck records what a check has covered if it has passed, and otherwise returns its error.
func (r *run) recordCheck(ctx context.Context, err error, s subject, covered string) error {
	late := r.lateRepeats.Swap(0)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}

	if late > 0 {
		covered += "; " + describeLateReads(late)
	}
	r.checks[s] = report.Check{Name: covered}
	return nil
}

func (r *run) skipCheck(s subject, reason string) {
	r.checks[s] = report.Check{Name: fmt.Sprintf("not checked: %s, because %s", s, reason)}
}

// recordFailedCheck attributes a violation to a check. The nodes and the load are watched during other checks too.
func (r *run) recordFailedCheck(v *violationError) {
	s := r.checking
	switch {
	case v.rule == ruleHealthy:
		s = subjectNodes
	case v.rule == ruleTotal:
		s = subjectTotals
	case s == "" || (s == subjectUpdate && v.original == nil):
		s = subjectResponses
	}
	r.checks[s] = report.Check{Name: string(s), Found: 1}
}

// listChecks returns the results of all checks, including the skipped ones.
func (r *run) listChecks() []report.Check {
	all := r.describeWrites()
	for _, s := range []subject{
		subjectResponses, subjectUpdate, subjectTotals, subjectReads, subjectDurability, subjectIdempotency,
		subjectNodes, subjectCommand, subjectJournal,
	} {
		if (s == subjectUpdate && !r.Updates) || (s == subjectCommand && r.Check == "") {
			continue
		}
		all = append(all, cmp.Or(r.checks[s], report.Check{Name: "not checked: " + string(s)}))
	}
	return all
}

func describeLateReads(n int64) string {
	return formatCount(int(n), "read was", "reads were") + " wrong at first"
}

func formatCount(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return fmt.Sprint(n, " ", plural)
}
