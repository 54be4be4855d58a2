package invariant

import "fmt"

// StallError is reported to a test kit if a caller waits for a workflow whose branches cannot continue.
type StallError struct {
	// Type and ID identify the workflow.
	Type, ID string
	// Reason has the step and the remedy.
	Reason string
}

// Error implements error.
func (e *StallError) Error() string {
	return fmt.Sprintf("workflow %s/%s is blocked: %s", e.Type, e.ID, e.Reason)
}
