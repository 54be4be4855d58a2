package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
	"github.com/holdfast-go/holdfast/problems"
)

type reactionsCmd struct {
	List   reactionsListCmd   `cmd:"" help:"Show each reaction, and its failing, rejected and skipped events."`
	Skip   reactionsSkipCmd   `cmd:"" help:"Skip an event that keeps failing."`
	Rerun  reactionsRerunCmd  `cmd:"" help:"Run a reaction again for an event that was rejected or skipped."`
	Accept reactionsAcceptCmd `cmd:"" help:"Stop reporting that a reaction has missed events."`
}

type reactionsListCmd struct {
	API  api  `embed:""`
	All  bool `help:"Show all listed events, not only the first 20 of each reaction."`
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements the command.
func (c *reactionsListCmd) Run(e *environment) error {
	raw, err := c.API.call(e, "/cluster/reactions", nil)
	if err != nil {
		return asUsage(err)
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}
	var response struct{ Reactions []httpapi.ReactionStatus }
	if err := json.Unmarshal(raw, &response); err != nil {
		return fmt.Errorf("the response cannot be read: %w", err)
	}
	held := slices.ContainsFunc(c.API.fetchProblems(e).Problems, func(p problems.Problem) bool { return p.Kind == problems.WorkHeld })
	_, err = io.WriteString(e.stdout, reactionListing(response.Reactions, c.All, held))
	return err
}

// reactionListing returns a table of reactions, followed by the events that need attention.
func reactionListing(reactions []httpapi.ReactionStatus, all, held bool) string {
	if len(reactions) == 0 {
		return "This node has no reactions.\n"
	}
	t := table{{"REACTION", "SOURCE", "BEHIND", "LAG", "LAST EVENT", "STATE"}}
	var notes strings.Builder
	for i := range reactions {
		r := &reactions[i]
		behind, state := fmt.Sprint(r.Behind), "running"
		if held {
			state = "held"
		}
		if r.More {
			behind += "+"
		}
		if len(r.Events) > 0 && r.Events[0].State == "failing" {
			state = "failing"
		}
		if r.Defect != "" {
			state += ", incomplete"
			fmt.Fprintf(&notes, "\n%s %s. The log of the nodes has the details. When you have dealt with them:\n  %s\n",
				r.Name, r.Defect, cli.Command("holdfast reactions accept --reason TEXT", r.Name))
		}

		lag := (time.Duration(r.LagMs) * time.Millisecond).Round(100 * time.Millisecond)
		t = append(t, []string{withFormerName(r.Name, r.Formerly), r.EntityType, behind, lag.String(), timeOrDash(r.LastEvent.UTC()), state})
		notes.WriteString(eventNotes(r, all))
	}
	return t.String() + notes.String()
}

func eventNotes(r *httpapi.ReactionStatus, all bool) string {
	var b strings.Builder
	for i, e := range r.Events {
		if i == maxSteps && !all {
			fmt.Fprintf(&b, "\n%s has %d more such events: add --all.\n", r.Name, len(r.Events)-i)
			break
		}
		event, verb, command := "an event", "was "+e.State+" at", "rerun"
		if e.Seq > 0 {
			event = fmt.Sprintf("event %d of %q", e.Seq, e.Entity)
		}
		if e.State == "failing" {
			verb, command = "has been failing since", "skip"
		}
		fmt.Fprintln(&b, "\n"+strings.TrimSuffix(fmt.Sprintf("%s: %s %s %s: %s", r.Name, event, verb, timeOrDash(e.Since), strings.Join(strings.Fields(e.Cause), " ")), ": "))
		if e.Seq > 0 {
			fmt.Fprintf(&b, "  %s\n", cli.Command("holdfast reactions "+command+" --reason TEXT", r.Name, e.Entity, fmt.Sprint(e.Seq)))
		}
	}
	return b.String()
}

func withFormerName(name, formerly string) string {
	if formerly == "" {
		return name
	}
	return name + " (formerly " + formerly + ")"
}

func timeOrDash(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Format(time.RFC3339)
}

// reactionEvent identifies an event of a reaction.
type reactionEvent struct {
	Reaction string `arg:"" help:"Name of the reaction."`
	Entity   string `arg:"" help:"ID of the event's entity."`
	Seq      uint64 `arg:"" help:"Number of the event."`
}

func reactionPath(name string) string { return "/cluster/reactions/" + url.PathEscape(name) }

type reactionsSkipCmd struct {
	reactionEvent `embed:""`
	remedy        `embed:""`
}

// Run implements the command.
func (c *reactionsSkipCmd) Run(e *environment) error {
	return c.apply(e, reactionPath(c.Reaction), httpapi.Remedy{Operation: "skip", Entity: c.Entity, Seq: c.Seq}, "")
}

type reactionsRerunCmd struct {
	reactionEvent `embed:""`
	remedy        `embed:""`

	Force bool `help:"Rerun an event that 'reactions list' does not show, or that is older than 29 days."`
}

// Help implements kong.HelpProvider.
func (*reactionsRerunCmd) Help() string {
	return "Commands that have taken effect are not repeated. Rejected commands are tried again.\n\n" + examples("holdfast reactions rerun shipping order-7 3 --reason 'the item is in stock again'")
}

// Run implements the command.
func (c *reactionsRerunCmd) Run(e *environment) error {
	return c.apply(e, reactionPath(c.Reaction), httpapi.Remedy{Operation: "rerun", Entity: c.Entity, Seq: c.Seq, Force: c.Force}, "")
}

type reactionsAcceptCmd struct {
	Reaction string `arg:"" help:"Name of the reaction."`

	remedy `embed:""`
}

// Run implements the command.
func (c *reactionsAcceptCmd) Run(e *environment) error {
	return c.apply(e, reactionPath(c.Reaction), httpapi.Remedy{Operation: "accept"}, "")
}
