package diagnosis

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// checkJournalLocation reports a journal that does not outlive its container.
func (w *Watch) checkJournalLocation(context.Context, time.Time) []problems.Problem {
	if !w.cfg.JournalInContainer {
		return nil
	}
	return []problems.Problem{problems.New(problems.JournalInContainer, w.self,
		"%s stores its entities in a file that is deleted with its container", w.self)}
}
