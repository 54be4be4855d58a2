package check

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// ExplainMoney adds to each violation of MoneyConserved by a remittance whether the money is lost or
// belongs to an unfinished workflow. Both remain violations.
func ExplainMoney(ctx context.Context, store journal.Streams, tenant string, found []Violation) error {
	for i := range found {
		v := &found[i]
		id, ok := strings.CutPrefix(v.About, "remittance ")
		if !ok || v.Rule != MoneyConserved {
			continue
		}
		state, err := workflowState(ctx, store, record.ForReading("transfer", tenant+"/"+id))
		if err != nil {
			return fmt.Errorf("check: reading the workflow of %s: %w", v.About, err)
		}
		v.Text += "; " + state
	}
	return nil
}

// workflowState describes what the stored history of a remittance's workflow means for its money.
func workflowState(ctx context.Context, store journal.Streams, s journal.Stream) (string, error) {
	var last journal.Recorded
	for more := true; more; {
		page, err := store.Read(ctx, s, last.Seq, 0)
		if err != nil {
			return "", err
		}
		more = page.More
		if len(page.Events) > 0 {
			last = page.Events[len(page.Events)-1]
		}
	}

	if last.Seq == 0 {
		return "it has no workflow, so the difference is lost", nil
	}
	var wrote struct{ End, Block json.RawMessage }
	if err := json.Unmarshal(last.Payload, &wrote); err != nil {
		return "", err
	}

	switch {
	case wrote.End != nil:
		return "its workflow has finished, so the difference is lost", nil
	case wrote.Block != nil:
		return fmt.Sprintf("the money belongs to an unfinished workflow, which is blocked: %s", wrote.Block), nil
	}
	return "the money belongs to an unfinished workflow, whose last write is dated " + last.Time.UTC().Format(time.RFC3339), nil
}
