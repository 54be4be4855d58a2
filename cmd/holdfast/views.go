package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
)

type viewsCmd struct {
	List     viewsListCmd     `cmd:"" help:"Show each version of each view, its lag and its progress."`
	Skip     viewsSkipCmd     `cmd:"" help:"Skip the event at which a view is stuck. That version never handles it."`
	Rebuild  viewsRebuildCmd  `cmd:"" help:"Empty a view and handle all events again. It needs Config.Reset."`
	Activate viewsActivateCmd `cmd:"" help:"Make a version the one that readers use, even if it is older or incomplete."`
}

type viewsListCmd struct {
	API  api  `embed:""`
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements the command.
func (c *viewsListCmd) Run(e *environment) error {
	views, raw, err := listViews(e, c.API)
	if err != nil {
		return err
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}
	_, err = io.WriteString(e.stdout, viewListing(views))
	return err
}

func listViews(e *environment, a api) (views []httpapi.ProjectionStatus, raw []byte, err error) {
	if raw, err = a.call(e, "/cluster/projections", nil); err != nil {
		return nil, nil, asUsage(err)
	}
	var response struct{ Projections []httpapi.ProjectionStatus }
	if err := json.Unmarshal(raw, &response); err != nil {
		return nil, nil, fmt.Errorf("the response cannot be read: %w", err)
	}
	return response.Projections, raw, nil
}

func viewName(v *httpapi.ProjectionStatus) string { return fmt.Sprintf("%s/v%d", v.Name, v.Version) }

// viewListing returns a table of views, followed by a note for each thing that needs attention.
func viewListing(views []httpapi.ProjectionStatus) string {
	if len(views) == 0 {
		return "This node has no views.\n"
	}
	t := table{{"VIEW", "SOURCE", "ACTIVE", "BEHIND", "LAG", "SKIPPED", "STATE"}}
	var notes strings.Builder
	for i := range views {
		v := &views[i]
		if v.Reaction { // it may be held, and would then look like a view that is being built
			fmt.Fprintf(&notes, "\n%s is a reaction: see 'holdfast reactions list'.\n", v.Name)
			continue
		}

		active, behind := "yes", fmt.Sprint(v.Behind)
		if v.Active != v.Version {
			active = fmt.Sprintf("no (v%d)", v.Active)
		}
		if v.Active == 0 {
			active = "no"
		}
		if v.More {
			behind += "+"
		}

		lag := (time.Duration(v.LagMs) * time.Millisecond).Round(100 * time.Millisecond)
		t = append(t, []string{viewName(v), v.EntityType, active, behind, lag.String(), fmt.Sprint(v.Skipped), viewState(v)})
		notes.WriteString(viewNotes(v))
	}
	return t.String() + notes.String()
}

func viewState(v *httpapi.ProjectionStatus) string {
	state := "running"
	if v.Building != nil {
		state = "building"
	}
	if b := v.Building; b != nil && b.Total > 0 {
		state = fmt.Sprintf("building, %d%% of about %d events", min(100*b.Handled/b.Total, 99), b.Total)
		if left := time.Duration(b.RemainingMs) * time.Millisecond; left > 0 {
			state += ", " + max(left.Round(time.Second), time.Second).String() + " left"
		}
	}

	for _, s := range v.Slices {
		if s.Stuck != "" {
			state = strings.TrimPrefix(state+", stuck", "running, ")
			break
		}
	}

	if v.Defect != "" {
		state += ", incomplete (" + v.Defect + ")"
	}
	return state
}

func viewNotes(v *httpapi.ProjectionStatus) string {
	var b strings.Builder
	rebuild := cli.Command("holdfast views rebuild", viewName(v))
	if v.Defect != "" && v.Building == nil {
		fmt.Fprintf(&b, "\n%s may differ from the journal. Build it again, or accept it as it is:\n  %s\n  %s\n",
			viewName(v), rebuild, cli.Command("holdfast views activate", viewName(v)))
	}
	if v.Defect != "" && v.Building == nil && slices.ContainsFunc(v.Slices, func(s httpapi.ProjectionSlice) bool { return s.StuckSeq > 0 }) {
		b.WriteString("\nThe events below may be valid, and fail only because of that difference. Rebuild the view before you skip any.\n")
	}
	if v.Skipped > 0 && v.Defect == "" && v.Building == nil {
		fmt.Fprintf(&b, "\n%s lacks the events that were skipped. When its handler can process them, build it again:\n  %s\n",
			viewName(v), rebuild)
	}

	for _, s := range v.Slices {
		if s.Stuck != "" {
			fmt.Fprintf(&b, "\n%s\n", strings.Join(strings.Fields(s.Stuck), " "))
		}
		if s.StuckSeq > 0 {
			b.WriteString("The view continues once that is resolved. To let it lose this event instead:\n")
			fmt.Fprintf(&b, "  %s\n", cli.Command("holdfast views skip", viewName(v), s.StuckEntity, fmt.Sprint(s.StuckSeq)))
		}
	}
	return b.String()
}

// viewArg identifies a version of a view.
type viewArg struct {
	View string `arg:"" help:"Name and version, such as statements/v2. The name is enough if there is one version."`
}

// send finds the version and sends an admin operation for it.
func (a viewArg) send(e *environment, o order, body httpapi.ProjectionOrder) error {
	views, _, err := listViews(e, o.API)
	if err != nil {
		return err
	}
	var all, names []string
	var found *httpapi.ProjectionStatus
	for i := range views {
		v := &views[i]
		all = append(all, viewName(v))
		if v.Name == a.View || viewName(v) == a.View {
			found, names = v, append(names, viewName(v))
		}
	}

	switch {
	case found == nil:
		return usagef("this node has no view %q; it has: %s", a.View, orDash(strings.Join(all, ", ")))
	case len(names) > 1:
		return usagef("the view %q has several versions; choose one of: %s", a.View, strings.Join(names, ", "))
	}
	return o.send(e, http.MethodPut, fmt.Sprintf("/cluster/projections/%s/%d", url.PathEscape(found.Name), found.Version), body)
}

type viewsSkipCmd struct {
	View   viewArg `embed:""`
	Entity string  `arg:"" help:"Id of the event's entity."`
	Seq    uint64  `arg:"" help:"Number of the event."`
	Order  order   `embed:""`
}

// Run implements the command.
func (c *viewsSkipCmd) Run(e *environment) error {
	return c.View.send(e, c.Order, httpapi.ProjectionOrder{Operation: "skip", Entity: c.Entity, Seq: c.Seq})
}

type viewsRebuildCmd struct {
	View  viewArg `embed:""`
	Order order   `embed:""`
}

// Run implements the command.
func (c *viewsRebuildCmd) Run(e *environment) error {
	return c.View.send(e, c.Order, httpapi.ProjectionOrder{Operation: "rebuild"})
}

type viewsActivateCmd struct {
	View  viewArg `embed:""`
	Order order   `embed:""`
}

// Run implements the command.
func (c *viewsActivateCmd) Run(e *environment) error {
	return c.View.send(e, c.Order, httpapi.ProjectionOrder{Operation: "activate"})
}
