package main

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
	"github.com/holdfast-go/holdfast/sharding"
)

type entityCmd struct {
	List    entityListCmd    `cmd:"" help:"List the IDs of a type's stored entities."`
	Show    entityShowCmd    `cmd:"" help:"Show an entity's state, revision, owner and pending reminders."`
	History entityHistoryCmd `cmd:"" help:"Show an entity's newest events with their keys, and its rejected commands."`
	Call    entityCallCmd    `cmd:"" help:"Call a method of an entity, if the program allows it, or preview the call."`
}

// entityArgs identifies an entity.
type entityArgs struct {
	Type string `arg:"" help:"Entity type."`
	ID   string `arg:"" help:"Full ID of the entity, including any tenant prefix."`
}

func (a entityArgs) query() url.Values { return url.Values{"type": {a.Type}, "id": {a.ID}} }

// unknownError returns the error for a missing entity, whose ID may lack a prefix.
func (a entityArgs) unknownError(p *httpapi.Problem) error {
	if strings.Contains(a.ID, "/") {
		return usagef("%s", p.Detail)
	}
	return usagef("%s\nIf it belongs to a tenant, find its full ID with: holdfast entity list %s --id=%s",
		p.Detail, cli.Word(a.Type), cli.Word(a.ID))
}

// read is like get, but converts the node's errors for the user.
func (a api) read(e *environment, path string, query url.Values, v any) ([]byte, error) {
	raw, err := a.get(e, path, query, v)
	return raw, entityError(err)
}

// get sends an authorized GET request, decodes the response into v, and also returns it undecoded.
func (a api) get(e *environment, path string, query url.Values, v any) ([]byte, error) {
	token, err := a.token(e)
	if err != nil {
		return nil, err
	}
	raw, err := a.ask(e, request{method: http.MethodGet, path: path + "?" + query.Encode(), token: token})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(raw, v); err != nil {
		return nil, fmt.Errorf("the response cannot be read: %w", err)
	}
	return raw, nil
}

// entityError is like asUsage, but does not describe a conflict as a rejected admin operation.
func entityError(err error) error {
	if p, ok := errors.AsType[*httpapi.Problem](err); ok && p.Status == http.StatusConflict {
		return errors.New(p.Detail)
	}
	return asUsage(err)
}

type entityListCmd struct {
	Type   string `arg:"" help:"Entity type."`
	Prefix string `placeholder:"TEXT" help:"Only IDs that start with this text."`
	ID     string `name:"id" placeholder:"ID" help:"Only the entities that have this ID after any tenant's prefix."`
	Sent   string `placeholder:"KEY" help:"Only the workflow that has sent the command with this key."`
	After  string `placeholder:"CURSOR" help:"Continue a previous listing from this position."`
	Limit  int    `default:"100" help:"Page size, at most 1000."`
	All    bool   `help:"Read all pages. --id, --sent, --since and --until imply it."`

	Period periodFlags `embed:""`

	API  api  `embed:""`
	JSON bool `name:"json" help:"Print JSON, one object per page."`
}

// Help implements kong.HelpProvider.
func (*entityListCmd) Help() string {
	return examples("holdfast entity list account", "holdfast entity list account --prefix tenant-a/ --all", "holdfast entity list account --since 2h")
}

// Run implements the command. Standard output has only IDs, so that it can be piped.
func (c *entityListCmd) Run(e *environment) error {
	if err := c.Period.check(); err != nil {
		return err
	}
	found := 0
	for after := c.After; ; {
		var page httpapi.EntityPage
		query := url.Values{"type": {c.Type}, "prefix": {c.Prefix}, "after": {after}, "limit": {strconv.Itoa(c.Limit)}}
		c.Period.addTo(query)
		for name, value := range map[string]string{"id": c.ID, "sent": c.Sent} {
			if value != "" {
				query.Set(name, value)
			}
		}
		raw, err := c.API.read(e, "/cluster/entities", query, &page)
		if err != nil {
			return err
		}
		if err := c.print(e, raw, page); err != nil {
			return err
		}

		found, after = found+len(page.IDs), page.Next
		if after != "" && (c.All || c.Period.isSet() || c.ID != "" || c.Sent != "") {
			continue
		}
		if !c.JSON {
			_, err = io.WriteString(e.stderr, listingHint(page, found))
		}
		return err
	}
}

func (c *entityListCmd) print(e *environment, raw []byte, page httpapi.EntityPage) error {
	if c.JSON {
		return printJSON(e.stdout, raw)
	}
	for _, id := range page.Uncertain {
		if err := noteUncertain(e, c.Type, id); err != nil {
			return err
		}
	}
	var b strings.Builder
	for _, id := range page.IDs {
		b.WriteString(oneLine.Replace(id) + "\n")
	}
	_, err := io.WriteString(e.stdout, b.String())
	return err
}

// listingHint returns the message that follows the last printed page.
func listingHint(last httpapi.EntityPage, found int) string {
	switch {
	case last.Next != "" && last.Scanned:
		return fmt.Sprintf("This store has no index of IDs, and only a part of it was scanned. To continue, add --all or --after=%s\n",
			cli.Word(last.Next))
	case last.Next != "":
		return fmt.Sprintf("There may be more. To continue, add --all or --after=%s\n", cli.Word(last.Next))
	case found == 0:
		return "No entities found.\n"
	}
	return ""
}

type entityShowCmd struct {
	entityArgs `embed:""`

	API  api  `embed:""`
	JSON bool `name:"json" help:"Print JSON."`
}

// Help implements kong.HelpProvider.
func (*entityShowCmd) Help() string {
	return examples("holdfast entity show order 4711", "holdfast entity show account tenant-a/eve --json")
}

// Run implements the command.
func (c *entityShowCmd) Run(e *environment) error {
	var found httpapi.Entity
	raw, err := c.API.get(e, "/cluster/entity", c.query(), &found)
	if p, ok := errors.AsType[*httpapi.Problem](err); ok && p.Code == "entity-unknown" {
		return c.unknownError(p)
	} else if err != nil {
		return entityError(err)
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}

	facts := table{{"Entity", found.Type + " " + quoteIfNeeded(found.ID)}, {"Kind", found.Kind}}
	if found.Revision > 0 {
		facts = append(facts, []string{"Revision", fmt.Sprint(found.Revision)})
	}
	facts = append(facts, []string{"Owner", fmt.Sprintf("%s (shard %d)", cmp.Or(string(found.Owner), "none"), found.Shard)})
	for _, r := range found.Reminders {
		facts = append(facts, []string{"Reminder", strings.TrimSpace(r.Due + " " + r.Name + " " + r.Key)})
	}
	if more := found.ReminderCount - len(found.Reminders); more > 0 {
		facts = append(facts, []string{"", fmt.Sprintf("and %d more", more)})
	}

	text := facts.String() + "\n" + valueText(found.State)
	if found.Kind == "workflow" {
		text += "\nFor a summary of its steps, use 'holdfast workflows show'.\n"
	}
	_, err = io.WriteString(e.stdout, text)
	return err
}

// valueText formats a state, an event or a reply.
func valueText(v httpapi.EntityValue) (text string) {
	switch {
	case len(v.JSON) > 0:
		text = content{JSON: unescapeHTML(v.JSON)}.text()
	case v.Preview != "":
		text = v.Preview + "…\n"
	}
	if v.Note != "" {
		text += "Note: " + v.Note + "\n"
	}
	return text
}

// unescapeHTML restores the characters that encoding/json escapes for use in HTML.
func unescapeHTML(text []byte) []byte {
	return []byte(strings.NewReplacer(`\\`, `\\`, `\u003c`, "<", `\u003e`, ">", `\u0026`, "&").Replace(string(text)))
}

type entityCallCmd struct {
	entityArgs `embed:""`

	Method    string `arg:"" help:"Name of the method."`
	Request   string `arg:"" help:"The request as JSON; - reads it from standard input."`
	Reason    string `placeholder:"TEXT" help:"Why the call is needed. The node logs it. Required unless --dry-run is set."`
	CommandID string `name:"command-id" placeholder:"ID" help:"Command ID. Reuse it to retry a call safely. Default: a new one."`
	Create    bool   `help:"Call the entity even if it does not exist yet."`
	DryRun    bool   `name:"dry-run" help:"Show the events and the resulting state, without storing anything or calling the entity."`

	API  api  `embed:""`
	JSON bool `name:"json" help:"Print JSON."`
}

// Help implements kong.HelpProvider.
func (*entityCallCmd) Help() string {
	return examples(`holdfast entity call order 4711 cancel '{}' --dry-run`,
		`holdfast entity call order 4711 cancel '{}' --reason 'ticket 812'`)
}

// Run implements the command.
func (c *entityCallCmd) Run(e *environment) error {
	call, err := c.buildCall(e)
	if err != nil {
		return err
	}
	token, err := c.API.token(e)
	if err != nil {
		return err
	}
	if _, err := c.API.baseURL(); err != nil {
		return err
	}
	if err := c.checkExists(e); err != nil {
		return err
	}
	if c.DryRun {
		return c.preview(e, call, token)
	}

	// The ID is printed first, so that the operator has it even if this process is killed.
	if _, err := fmt.Fprintf(e.stderr, "Command ID: %s\n", call.CommandID); err != nil {
		return err
	}

	raw, err := c.API.ask(e, request{method: http.MethodPost, path: "/cluster/entity/calls", body: call, token: token, waits: true})
	if err != nil {
		return callError(err, call.CommandID, c.CommandID != "")
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}

	var reply httpapi.EntityReply
	if err := json.Unmarshal(raw, &reply); err != nil {
		return callError(fmt.Errorf("the response cannot be read: %w", err), call.CommandID, false)
	}
	_, err = io.WriteString(e.stdout, valueText(reply.Reply))
	return err
}

// preview uses a route of its own, so that no node can mistake the request for a real call.
func (c *entityCallCmd) preview(e *environment, call httpapi.EntityCall, token string) error {
	raw, err := c.API.ask(e, request{method: http.MethodPost, path: "/cluster/entity/previews", body: call, token: token})
	if p, ok := errors.AsType[*httpapi.Problem](err); ok && p.Status == http.StatusConflict && p.Code != "not-callable" {
		return fmt.Errorf("the entity would reject the command: %w", err)
	} else if err != nil {
		return fmt.Errorf("%w\nNothing was stored", entityError(err))
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}

	var result httpapi.EntityPreview
	if err := json.Unmarshal(raw, &result); err != nil {
		return fmt.Errorf("the response cannot be read: %w", err)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Dry run: nothing was stored. The command would store %s.\n\n", cli.Count(len(result.Events), "event"))
	for _, event := range result.Events {
		text.WriteString(entityEventText(event))
	}
	fmt.Fprintf(&text, "\nState:\n%s\nReply:\n%s", indent(valueText(result.State)), indent(valueText(result.Reply)))
	_, err = io.WriteString(e.stdout, text.String())
	return err
}

// checkExists keeps a mistyped ID from creating an entity.
func (c *entityCallCmd) checkExists(e *environment) error {
	if c.Create {
		return nil
	}
	token, err := c.API.token(e)
	if err == nil {
		_, err = c.API.ask(e, request{method: http.MethodGet, path: "/cluster/entity?" + c.query().Encode(), token: token})
	}

	switch p, responded := errors.AsType[*httpapi.Problem](err); {
	case err == nil:
		return nil
	case responded && p.Code == "entity-unknown":
		if r, found := findInvisible(c.ID); found {
			return usagef("%s; the ID contains the invisible character %s, so check where it was copied from", p.Detail, describeRune(r))
		}
		return usagef("%s; to call it anyway, add --create", p.Detail)
	case responded && p.Status >= http.StatusConflict:
		return fmt.Errorf("cannot check whether the entity exists: %w\nNo command was sent. To skip the check, add --create", entityError(err))
	}
	return fmt.Errorf("%w\nNo command was sent", entityError(err))
}

// findInvisible returns a character of an ID that is easily overlooked, including a space at either end.
func findInvisible(id string) (r rune, found bool) {
	if r, found := spelling.Unseen(id); found {
		return r, true
	}
	return ' ', strings.Trim(id, " ") != id
}

// describeRune returns a code point, with its name if the character often slips into lists of IDs.
func describeRune(r rune) string {
	names := map[rune]string{
		'\r': "carriage return", '\n': "line feed", '\t': "tab", ' ': "space", '\u00a0': "no-break space", '\ufeff': "byte order mark",
	}
	if name, ok := names[r]; ok {
		return fmt.Sprintf("%U (%s)", r, name)
	}
	return fmt.Sprintf("%U", r)
}

// buildCall validates the arguments and returns the request body.
func (c *entityCallCmd) buildCall(e *environment) (call httpapi.EntityCall, err error) {
	if c.Reason == "" && !c.DryRun {
		return call, usagef("--reason is required, unless --dry-run is set")
	}

	body := []byte(c.Request)
	if c.Request == "-" {
		if c.API.TokenFile == "-" {
			return call, usagef("the request and the token cannot both be read from standard input")
		}
		if body, err = readText(e, "request", "-", 1<<20); err != nil {
			return call, err
		}
	}

	if err := json.Unmarshal(body, new(json.RawMessage)); err != nil {
		return call, usagef(`the request must be JSON, such as '{"amount": 5}' or '"text"': %v`, err)
	}
	if !utf8.ValidString(c.ID) || !utf8.ValidString(c.CommandID) { // JSON would turn it into a different ID
		return call, usagef("the entity ID and the command ID must be valid UTF-8")
	}
	id := cmp.Or(c.CommandID, "operator-"+strings.ToLower(rand.Text()))
	return httpapi.EntityCall{Type: c.Type, ID: c.ID, Method: c.Method, Request: body, CommandID: id, Reason: c.Reason}, nil
}

// callError adds to err whether the command may have run, and how to retry it. If the operator chose
// the command ID, an earlier attempt may have run even though this one did not.
func callError(err error, commandID string, chosen bool) error {
	retry := fmt.Sprintf("To retry it safely, repeat this command with --command-id='%s'", strings.ReplaceAll(commandID, "'", `'\''`))
	notRun := "The command did not run."
	if chosen {
		notRun = "This attempt did not run."
	}

	p, responded := errors.AsType[*httpapi.Problem](err)
	_, usage := errors.AsType[*codeError](err)
	dial, _ := errors.AsType[*net.OpError](err)
	switch {
	case usage:
		return err
	case responded && p.Code == string(sharding.CommandReused):
		return usagef("command ID %q was already used for a different request, so this request did not run; omit --command-id to send a new command", commandID)
	case dial != nil && dial.Op == "dial", responded && p.Retryable && !p.MayHaveRun:
		return fmt.Errorf("%w\n%s %s", err, notRun, retry)
	case !responded || p.MayHaveRun:
		return fmt.Errorf("%w\nThe command may have run. %s", err, retry)
	case p.Status == http.StatusConflict && p.Code != "not-callable":
		return fmt.Errorf("the entity rejected the command: %w", err)
	}
	return fmt.Errorf("%w\n%s", entityError(err), notRun)
}
