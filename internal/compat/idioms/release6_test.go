package idioms

import "github.com/holdfast-go/holdfast/workflow"

func init() { //nolint:gochecknoinits // earlier releases are tested without this file
	checkpoint, lastCheckpoint = workflow.Checkpoint[int], workflow.LastCheckpoint[int]
}
