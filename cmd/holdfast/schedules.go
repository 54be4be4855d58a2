package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
)

type schedulesCmd struct {
	List schedulesListCmd `cmd:"" help:"Show each schedule, with its last and next run."`
	Run  schedulesRunCmd  `cmd:"" help:"Start an additional run of a schedule now."`
	Skip schedulesSkipCmd `cmd:"" help:"Skip the unfinished run of a schedule, or the next one."`
}

type schedulesListCmd struct {
	API  api  `embed:""`
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements the command.
func (c *schedulesListCmd) Run(e *environment) error {
	schedules, raw, err := listSchedules(e, c.API)
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}
	_, err = io.WriteString(e.stdout, scheduleListing(schedules))
	return err
}

func listSchedules(e *environment, a api) (_ []httpapi.ScheduleStatus, raw []byte, err error) {
	if raw, err = a.call(e, "/cluster/schedules", nil); err != nil {
		return nil, nil, asUsage(err)
	}
	var response struct{ Schedules []httpapi.ScheduleStatus }
	if err := json.Unmarshal(raw, &response); err != nil {
		return nil, nil, fmt.Errorf("the response cannot be read: %w", err)
	}
	return response.Schedules, raw, nil
}

// scheduleListing returns a table of schedules, followed by a note for each unfinished run.
func scheduleListing(schedules []httpapi.ScheduleStatus) string {
	if len(schedules) == 0 {
		return "This node has no schedules.\n"
	}
	t := table{{"SCHEDULE", "WHEN", "LAST RUN", "NEXT RUN", "STATE"}}
	var notes strings.Builder
	for i := range schedules {
		s := &schedules[i]
		last := strings.TrimSpace(timeOrDash(s.Last.Due) + " " + s.Last.State)
		t = append(t, []string{withFormerName(s.Name, s.Formerly), strings.Join(strings.Fields(s.Expression), " ") + " " + s.Zone, last, timeOrDash(s.Next), cmp.Or(s.Current.State, "waiting")})
		switch run := s.Current; run.State {
		case "running":
			fmt.Fprintf(&notes, "\n%s: the run for %s is in progress.\n", s.Name, timeOrDash(run.Due))
		case "failing":
			fmt.Fprintf(&notes, "\n%s: the run for %s has failed %s: %s\n  %s\n",
				s.Name, timeOrDash(run.Due), cli.Count(run.Failures, "time"), strings.Join(strings.Fields(run.Cause), " "),
				cli.Command("holdfast schedules skip --reason TEXT --due "+timeOrDash(run.Due), s.Name))
		}
	}
	return t.String() + notes.String()
}

func schedulePath(name string) string { return "/cluster/schedules/" + url.PathEscape(name) }

// parseDue returns the zero time for an empty flag.
func parseDue(text string) (time.Time, error) {
	due, err := cli.ParseTime(text, time.Now())
	if err != nil && text != "" {
		return due, usagef("--due %v", err)
	}
	return due, nil
}

type schedulesRunCmd struct {
	Schedule string `arg:"" help:"Name of the schedule."`
	Due      string `placeholder:"TIME" help:"The time that the function receives, for example to make up for a skipped run. Default: now."`

	remedy `embed:""`
}

// Help implements kong.HelpProvider.
func (*schedulesRunCmd) Help() string {
	return "The command does not wait for the run. Runs with the same --due share their command IDs.\n\n" + examples("holdfast schedules run close-day --reason 'ticket 812'")
}

// Run implements the command.
func (c *schedulesRunCmd) Run(e *environment) error {
	due, err := parseDue(c.Due)
	if err != nil {
		return err
	}
	if due.IsZero() {
		due = time.Now().Truncate(time.Second)
	}
	return c.apply(e, schedulePath(c.Schedule), httpapi.Remedy{Operation: "run", Due: due}, "--due "+timeOrDash(due))
}

type schedulesSkipCmd struct {
	Schedule string `arg:"" help:"Name of the schedule."`
	Due      string `placeholder:"TIME" help:"Time of the run, as 'schedules list' shows it. Default: the unfinished run."`

	remedy `embed:""`
}

// Run implements the command.
func (c *schedulesSkipCmd) Run(e *environment) error {
	due, err := parseDue(c.Due)
	if err == nil && due.IsZero() {
		due, err = c.findUnfinishedRun(e)
	}
	if err != nil {
		return err
	}
	return c.apply(e, schedulePath(c.Schedule), httpapi.Remedy{Operation: "skip", Due: due}, "--due "+timeOrDash(due))
}

// findUnfinishedRun returns the time of the unfinished run. It never selects the next run, because the one that the
// operator has seen failing may just have succeeded.
func (c *schedulesSkipCmd) findUnfinishedRun(e *environment) (time.Time, error) {
	schedules, _, err := listSchedules(e, c.Order.API)
	if err != nil {
		return time.Time{}, err
	}
	var names []string
	for i := range schedules {
		switch s := &schedules[i]; {
		case s.Name != c.Schedule && s.Formerly != c.Schedule:
			names = append(names, s.Name)
		case s.Current.Due.IsZero():
			return time.Time{}, fmt.Errorf("%s has no unfinished run; to skip the next one, add --due %s", s.Name, timeOrDash(s.Next))
		default:
			return s.Current.Due, nil
		}
	}
	return time.Time{}, usagef("this node has no schedule %q; it has: %s", c.Schedule, orDash(strings.Join(names, ", ")))
}
