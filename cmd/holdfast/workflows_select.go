package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
)

// needToken explains a listing that the node has redacted.
const needToken = "IDs of workflows require the management token: set HOLDFAST_TOKEN or --token-file"

// workflowsAtOnce is how many selected workflows are changed concurrently.
const workflowsAtOnce = 16

// workflowSelection identifies one workflow, or all workflows of a type that are blocked or retrying for a reason.
type workflowSelection struct {
	Type string  `arg:"" help:"Type of the workflow."`
	ID   *string `arg:"" optional:"" help:"Id of the workflow. Required without --why."`
	Why  string  `placeholder:"TEXT" help:"Instead of an id: all blocked or retrying workflows whose reason contains this text."`
}

// requireFilter rejects a selection of all workflows, for operations that cannot be undone.
func (s workflowSelection) requireFilter() error {
	if s.ID == nil && strings.TrimSpace(s.Why) == "" {
		return usagef("an id or --why is required")
	}
	return nil
}

// forEach calls do for each selected workflow. A failure does not stop the others.
func (s workflowSelection) forEach(e *environment, node *api, do func(e *environment, w workflowArgs) error) error {
	if s.ID != nil {
		if *s.ID == "" { // as from an unset shell variable
			return usagef("the id is empty: omit it to select multiple workflows")
		}
		if s.Why != "" {
			return usagef("--why selects among all workflows of a type, and cannot be used with an id")
		}
		return do(e, workflowArgs{s.Type, *s.ID})
	}

	ids, silent, err := s.list(e, node)
	if err != nil {
		return err
	}

	var errs []error
	if silent > 0 {
		errs = append(errs, fmt.Errorf("%s did not respond, so their workflows were not selected: repeat the command",
			cli.Count(silent, "node")))
	} else if len(ids) == 0 {
		_, err = fmt.Fprintf(e.stdout, "No workflow of type %s is blocked or retrying for this reason.\n", s.Type)
		return err
	}

	// The operations of a chunk run concurrently. Their output is buffered, so that it appears in the order of the IDs.
	for some := range slices.Chunk(ids, workflowsAtOnce) {
		output, failed := make([]bytes.Buffer, len(some)), make([]error, len(some))
		var operations sync.WaitGroup
		for i, id := range some {
			operations.Go(func() {
				own := *e
				own.stdout = &output[i]
				if err := do(&own, workflowArgs{s.Type, id}); err != nil {
					failed[i] = fmt.Errorf("%s/%s: %w", s.Type, id, err)
				}
			})
		}
		operations.Wait()

		for i := range output {
			if _, err := output[i].WriteTo(e.stdout); err != nil {
				return err
			}
		}
		errs = append(errs, failed...)
	}
	return errors.Join(errs...)
}

// list returns the blocked and retrying workflows whose reason matches --why, and the number of nodes that did not respond.
func (s workflowSelection) list(e *environment, node *api) (ids []string, silent int, err error) {
	for _, stage := range []string{"blocked", "retrying"} {
		for after, more := "", true; more; {
			raw, err := node.call(e, "/workflows?"+url.Values{"type": {s.Type}, "stage": {stage}, "limit": {"1000"}, "after": {after}}.Encode(), nil)
			if err != nil {
				return nil, 0, asUsage(err)
			}
			var page httpapi.WorkflowPage
			if err := json.Unmarshal(raw, &page); err != nil {
				return nil, 0, fmt.Errorf("the response cannot be read: %w", err)
			}
			if page.Redacted {
				return nil, 0, usagef("%s", needToken)
			}

			for i := range page.Workflows {
				if w := &page.Workflows[i]; w.Stage == stage && strings.Contains(w.Why, s.Why) {
					ids = append(ids, w.ID)
				}
			}
			more = page.Next != "" && page.Next != after
			after, silent = page.Next, max(silent, page.Silent)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), silent, nil
}
