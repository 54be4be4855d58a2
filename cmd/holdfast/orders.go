package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
)

// order are the flags of every command that changes something.
type order struct {
	API api `embed:""`

	DryRun bool `help:"Show the planned changes without applying them."`
	JSON   bool `name:"json" help:"Print JSON."`
}

// send sends an admin operation and prints its result.
func (o order) send(e *environment, method, path string, body any) error {
	raw, err := o.ask(e, request{method: method, path: path, body: body})
	if err != nil {
		return asUsage(err)
	}
	return o.print(e, raw)
}

// ask sends an admin operation and returns the response.
func (o order) ask(e *environment, q request) (_ []byte, err error) {
	if q.token, err = o.API.token(e); err != nil {
		return nil, err
	}
	q.order = !o.DryRun
	if o.DryRun {
		q.path += "?dry-run=true"
	}
	return o.API.ask(e, q)
}

// print prints the response to an admin operation.
func (o order) print(e *environment, raw []byte) error {
	if o.JSON {
		return printJSON(e.stdout, raw)
	}
	var a httpapi.OrderAnswer
	if err := json.Unmarshal(raw, &a); err != nil {
		return fmt.Errorf("the response cannot be read: %w", err)
	}
	_, err := io.WriteString(e.stdout, wrapLines(orderResultText(a)))
	return err
}

// already maps each operation to the word that is printed if it changes nothing.
var already = map[string]string{ //nolint:gochecknoglobals // a constant
	"cordon": "cordoned", "uncordon": "uncordoned", "drain": "drained", "leave": "leaving", "down": "down", "move": "there", "pin": "pinned",
	"unpin": "unpinned", "free": "free", "rebalance": "balanced",
	"retry": "in progress", "cancel": "cancelled", "terminate": "terminated", "activate": "active",
	"rerun": "handled", "accept": "free of missed events", "run": "started", "skip": "skipped",
}

// maxSteps is the maximum number of steps that are printed.
const maxSteps = 20

// orderResultText formats the result of an admin operation.
func orderResultText(a httpapi.OrderAnswer) string {
	var b strings.Builder
	done := "Done"
	if a.DryRun {
		done = "Planned"
	}
	if len(a.Changes) == 0 {
		verb, _, _ := strings.Cut(a.Order, "-")
		fmt.Fprintf(&b, "Already %s.\n", cmp.Or(already[verb], "done"))
	}

	for _, change := range a.Changes {
		fmt.Fprintf(&b, "%s: %s\n", done, change)
	}
	if len(a.Steps) > 0 {
		t := table{}
		for _, s := range a.Steps[:min(len(a.Steps), maxSteps)] {
			t = append(t, []string{"  " + s.Step, fmt.Sprintf("%s/%d", s.Type, s.Shard), orDash(member.Node{ID: s.Node}.Name())})
		}
		b.WriteString(t.String())
		if more := len(a.Steps) - maxSteps; more > 0 {
			fmt.Fprintf(&b, "  … and %d more\n", more)
		}
	}

	for _, r := range a.Reasons {
		fmt.Fprintf(&b, "%s: %s %d: %s\n", r.Type, r.Action, r.Shards, r.Text)
	}
	for _, m := range a.Members {
		if m.Status != "up" {
			fmt.Fprintf(&b, "%s is then %s.\n", member.Node{ID: m.ID, Addr: m.Addr}.Name(), m.Status)
		}
	}
	return b.String()
}

func memberPath(node string) string { return "/cluster/members/" + url.PathEscape(node) }

// shardPath returns the path of a shard from "type/number". The type may contain slashes, too.
func shardPath(text string) (string, error) {
	i := strings.LastIndexByte(text, '/')
	if i < 1 {
		return "", usagef("shard %q must be type/number, such as account/17", text)
	}
	if n, err := strconv.Atoi(text[i+1:]); err != nil || n < 0 {
		return "", usagef("shard %q must end with a number, such as account/17", text)
	}
	return "/cluster/shards/" + url.PathEscape(text[:i]) + "/" + text[i+1:], nil
}

// sendForTarget sends an admin operation for a node or a shard. A target with a slash is a shard.
func (o order) sendForTarget(e *environment, target, operation string) error {
	path := memberPath(target)
	if strings.Contains(target, "/") && !strings.Contains(target, "://") {
		var err error
		if path, err = shardPath(target); err != nil {
			return err
		}
	}
	return o.send(e, http.MethodPut, path, httpapi.OrderRequest{Operation: operation})
}

type cordonCmd struct {
	Target string `arg:"" help:"A node by name, id, id prefix or address; or a shard as type/number."`

	order `embed:""`
}

// Run implements the command.
func (c *cordonCmd) Run(e *environment) error { return c.sendForTarget(e, c.Target, "cordon") }

type uncordonCmd struct {
	Target string `arg:"" help:"A node by name, id, id prefix or address; or a shard as type/number."`

	order `embed:""`
}

// Run implements the command.
func (c *uncordonCmd) Run(e *environment) error { return c.sendForTarget(e, c.Target, "uncordon") }

type drainCmd struct {
	Node string `arg:"" help:"Node by name, id, id prefix or address."`
	Wait bool   `help:"Wait until the node has no shards and runs no workflow step, then print a one-line summary."`

	order `embed:""`
}

// Help implements kong.HelpProvider.
func (*drainCmd) Help() string {
	return examples("holdfast drain node-3 --dry-run", "holdfast drain node-3 --wait", "holdfast uncordon node-3")
}

// Run implements the command.
func (c *drainCmd) Run(e *environment) error {
	if c.Wait && !c.DryRun {
		return c.drainAndWait(e)
	}
	return c.send(e, http.MethodPut, memberPath(c.Node), httpapi.OrderRequest{Operation: "drain"})
}

// drainPause is the time between two requests for the state of a node that is being drained.
const drainPause = 200 * time.Millisecond

// drainAndWait drains the node and returns when it has no shards and has finished their steps.
func (c *drainCmd) drainAndWait(e *environment) error {
	begun := time.Now()
	before, err := c.fetchMember(e, c.Node)
	if err != nil {
		return err
	}

	quiet := *e
	quiet.stdout = io.Discard
	if err := c.send(&quiet, http.MethodPut, memberPath(string(before.ID)), httpapi.OrderRequest{Operation: "drain"}); err != nil {
		return err
	}

	for {
		m, err := c.fetchMember(e, string(before.ID))
		left, steps := cli.Count(m.Shards, "shard"), 0
		if err == nil && m.Shards == 0 {
			steps = c.countSteps(e, string(before.ID))
			left = cli.Count(steps, "running workflow step")
		}

		switch {
		case err != nil:
			return err
		case m.Shards == 0 && steps == 0 && e.ctx.Err() == nil:
			_, err := fmt.Fprintf(e.stdout, "%s is drained: %s moved in %s.\n", c.Node, cli.Count(before.Shards, "shard"), time.Since(begun).Round(100*time.Millisecond))
			return err
		}

		select {
		case <-time.After(drainPause):
		case <-e.ctx.Done():
			return fmt.Errorf("%s still has %s: the drain continues without this command", c.Node, left)
		}
	}
}

// countSteps returns how many steps a node runs although their shards have moved. It returns 0 if that is
// unknown.
func (c *drainCmd) countSteps(e *environment, id string) int {
	var r httpapi.ProblemReport
	if raw, err := c.API.call(e, "/cluster/problems", nil); err != nil || json.Unmarshal(raw, &r) != nil {
		return 0
	}
	for _, node := range r.HandedOver {
		if node.ID == id {
			return node.Count
		}
	}
	return 0
}

func (c *drainCmd) fetchMember(e *environment, name string) (m httpapi.MemberEntry, err error) {
	raw, err := c.API.call(e, memberPath(name), nil)
	if err != nil {
		return m, asUsage(err)
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return m, fmt.Errorf("the response cannot be read: %w", err)
	}
	return m, nil
}

type leaveCmd struct {
	Node string `arg:"" help:"Node by name, id, id prefix or address."`

	order `embed:""`
}

// Run implements the command.
func (c *leaveCmd) Run(e *environment) error {
	return c.send(e, http.MethodPut, memberPath(c.Node), httpapi.OrderRequest{Operation: "leave"})
}

type downCmd struct {
	Node string `arg:"" help:"Node by name, id, id prefix or address."`

	order `embed:""`
}

// Run implements the command.
func (c *downCmd) Run(e *environment) error {
	return c.send(e, http.MethodPut, memberPath(c.Node), httpapi.OrderRequest{Operation: "down"})
}

type moveCmd struct {
	Shard string `arg:"" help:"Shard as type/number."`
	Node  string `arg:"" help:"Node by name, id, id prefix or address."`

	order `embed:""`
}

// Run implements the command.
func (c *moveCmd) Run(e *environment) error { return c.sendForShard(e, c.Shard, "move", c.Node) }

type pinCmd struct {
	Shard string `arg:"" help:"Shard as type/number."`
	Node  string `arg:"" help:"Node by name, id, id prefix or address."`

	order `embed:""`
}

// Run implements the command.
func (c *pinCmd) Run(e *environment) error { return c.sendForShard(e, c.Shard, "pin", c.Node) }

type unpinCmd struct {
	Shard string `arg:"" help:"Shard as type/number."`

	order `embed:""`
}

// Run implements the command.
func (c *unpinCmd) Run(e *environment) error { return c.sendForShard(e, c.Shard, "unpin", "") }

func (o order) sendForShard(e *environment, shard, operation, node string) error {
	path, err := shardPath(shard)
	if err != nil {
		return err
	}
	return o.send(e, http.MethodPut, path, httpapi.OrderRequest{Operation: operation, Node: node})
}

type rebalanceCmd struct {
	order `embed:""`
}

// Run implements the command.
func (c *rebalanceCmd) Run(e *environment) error {
	return c.send(e, http.MethodPost, "/cluster/rebalance", nil)
}
