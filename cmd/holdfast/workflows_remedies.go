package main

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
)

type workflowsTerminateCmd struct {
	workflowSelection `embed:""`
	remedy            `embed:""`
}

// Help implements kong.HelpProvider.
func (*workflowsTerminateCmd) Help() string {
	return "Nothing that the workflow has done is compensated, and a step in progress may still take effect.\n\n" +
		examples("holdfast workflows terminate transfer order-7 --reason 'refunded by hand'")
}

// Run implements the command.
func (c *workflowsTerminateCmd) Run(e *environment) error {
	if err := c.requireFilter(); err != nil {
		return err
	}
	if err := c.requireReason(); err != nil {
		return err
	}
	return c.forEach(e, &c.Order.API, func(e *environment, w workflowArgs) error {
		return c.apply(e, "/cluster"+w.path(), httpapi.Remedy{Operation: "terminate"}, "")
	})
}

type workflowsSignalCmd struct {
	workflowArgs `embed:""`

	Signal    string `arg:"" help:"Name of the signal."`
	Value     string `arg:"" help:"The value as JSON."`
	Force     bool   `help:"Queue the signal even if the workflow is not waiting for it, or the check cannot run. A value of the wrong type then blocks the workflow."`
	CommandID string `name:"command-id" placeholder:"ID" help:"Command ID. Reuse it to retry safely. Default: a new one."`

	remedy `embed:""`
}

// Help implements kong.HelpProvider.
func (*workflowsSignalCmd) Help() string {
	return examples(`holdfast workflows signal transfer order-7 approved '{"by": "anna"}' --reason 'ticket 812'`)
}

// Run implements the command.
func (c *workflowsSignalCmd) Run(e *environment) error {
	var value json.RawMessage
	if err := json.Unmarshal([]byte(c.Value), &value); err != nil {
		return usagef(`the value must be JSON, such as true, '{"amount": 5}' or '"text"': %v`, err)
	}
	id := cmp.Or(c.CommandID, "operator-"+strings.ToLower(rand.Text()))
	return c.apply(e, "/cluster"+c.path(),
		httpapi.Remedy{Operation: "signal", Signal: c.Signal, Value: value, CommandID: id, Force: c.Force},
		"--command-id="+cli.Word(id))
}
