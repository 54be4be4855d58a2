package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// Entities lets the management server list, inspect and call entities. The server offers
// these operations only to authorized clients. If a method returns a [*Problem], the
// server sends that Problem to the client.
type Entities interface {
	// List returns the IDs of up to q.Limit stored entities.
	List(ctx context.Context, q EntityQuery) (EntityPage, error)
	// Show returns an entity's state, without starting the entity.
	Show(ctx context.Context, entityType, id string) (Entity, error)
	// History returns up to q.Limit events, and the rejections between them.
	History(ctx context.Context, q EntityQuery) (EntityHistory, error)
	// Call calls a method. It uses decode to convert c.Request to the method's request type.
	Call(ctx context.Context, c EntityCall, decode func(reflect.Type) (any, error)) (EntityReply, error)
	// Preview returns the result that Call would have, without any effect.
	Preview(ctx context.Context, c EntityCall, decode func(reflect.Type) (any, error)) (EntityPreview, error)
}

// EntityQuery selects entities, or a part of one entity's history.
type EntityQuery struct {
	Type string
	// ID is the full ID for a history. For a list, it is optional and lacks the tenant's prefix.
	ID    string
	Limit int
	// Since and Until are the inclusive limits of a period. A zero time leaves that side open.
	Since, Until time.Time

	// Prefix restricts a list to the IDs that start with it.
	Prefix string
	// Sent restricts a list to the workflow that has sent the command with this ID.
	Sent string
	// Cursor is the [EntityPage.Next] of the previous page of a list.
	Cursor string

	// After restricts a history to the events with higher numbers.
	After uint64
	// Newest selects the last events of a history instead of the first.
	Newest bool
	// State requests the state at Until.
	State bool
}

// EntityPage is one page of entity IDs.
type EntityPage struct {
	IDs []string `json:"ids"`
	// Next is the value of "after" for the next page, or "" on the last page.
	Next string `json:"next"`
	// Scanned is true if the store has no index of IDs, so that the page was built by
	// scanning the store. In that case the IDs are not sorted, and an empty page may be
	// followed by more pages.
	Scanned bool `json:"scanned"`
	// Uncertain lists the entities that may have changed in the requested period, but whose events
	// from that time have been deleted or are damaged. They are not in IDs.
	Uncertain []string `json:"uncertain,omitempty"`
}

// EntityValue is a state, an event or a reply.
type EntityValue struct {
	// JSON is the value. It is omitted if the value is too large or cannot be encoded.
	JSON json.RawMessage `json:"json,omitempty"`
	// Preview is the start of the JSON text of a value that is too large.
	Preview string `json:"preview,omitempty"`
	// Note explains why the value is missing or incomplete.
	Note string `json:"note,omitempty"`
}

// Entity is the current state of an entity.
type Entity struct {
	Type string `json:"type"`
	ID   string `json:"id"`
	// Kind is "event-sourced", "durable-state", "workflow" or "in-memory".
	Kind  string `json:"kind"`
	Shard int    `json:"shard"`
	// Owner is the node to which the shard is assigned, or "" if there is none.
	Owner member.NodeID `json:"owner"`
	// Revision is the number of the last event. It is 0 for an in-memory entity.
	Revision uint64      `json:"revision"`
	State    EntityValue `json:"state"`
	// Reminders lists the entity's pending reminders, up to the next 100.
	Reminders []EntityReminder `json:"reminders"`
	// ReminderCount is the total number of pending reminders.
	ReminderCount int `json:"reminderCount"`
}

// EntityReminder is a pending reminder.
type EntityReminder struct {
	Name string `json:"name"`
	Key  string `json:"key,omitempty"`
	// Due is in RFC 3339 format, except that the year may have more than four digits.
	Due string `json:"due"`
}

// EntityHistory is one page of an entity's events, oldest first.
type EntityHistory struct {
	Events []EntityEvent `json:"events"`
	// Deleted is nonzero if some of the requested events have been deleted from the
	// journal. It is then the sequence number of the last of those events.
	Deleted uint64 `json:"deleted"`
	// More reports whether the requested period has later events.
	More bool `json:"more"`
	// Earlier reports whether the requested period has events before this page.
	Earlier bool `json:"earlier"`
	// Rejections lists the recorded rejections between and after the events, oldest first.
	Rejections []EntityRejection `json:"rejections"`
	// Incomplete is set if keys or rejections are missing because there are too many.
	Incomplete bool `json:"incomplete"`
	// RetentionMs is how long the store keeps keys and rejections, or 0 if that is unknown.
	RetentionMs int64 `json:"retentionMs"`
	// State is the state at the end of the period, if it was requested.
	State *EntityValue `json:"state,omitempty"`
}

// EntityRejection is the recorded rejection of a command.
type EntityRejection struct {
	// After is the number of the entity's last event at that time.
	After uint64    `json:"after"`
	Time  time.Time `json:"time"`
	// Key is the command's ID or idempotency key.
	Key string `json:"key"`
	// Method is the name of the rejected command. It is empty for a transaction, and if an earlier release has recorded it.
	Method string `json:"method,omitempty"`
	Code   string `json:"code"`
	Text   string `json:"text"`
	// By is the type and ID of another entity that has rejected the transaction, or "".
	By string `json:"by,omitempty"`
}

// EntityEvent is a stored event.
type EntityEvent struct {
	Seq     uint64      `json:"seq"`
	Time    time.Time   `json:"time"`
	Name    string      `json:"name"`
	Version uint16      `json:"version"`
	Data    EntityValue `json:"data"`
	// Key is the ID or idempotency key of the event's command, while the store keeps it.
	Key string `json:"key,omitempty"`
}

// EntityCall is the request body of POST /cluster/entity/calls and /cluster/entity/previews. A preview
// ignores CommandID and Reason.
type EntityCall struct {
	Type   string `json:"type"`
	ID     string `json:"id"`
	Method string `json:"method"`
	// Request is the method's request.
	Request json.RawMessage `json:"request"`
	// CommandID identifies the command, so that a retry does not run it again.
	CommandID string `json:"commandId"`
	// Reason is written to the node's log.
	Reason string `json:"reason"`
}

// EntityReply is the response to an [EntityCall].
type EntityReply struct {
	CommandID string      `json:"commandId"`
	Reply     EntityValue `json:"reply"`
}

// EntityPreview is the result that an [EntityCall] would have.
type EntityPreview struct {
	Events []EntityEvent `json:"events"`
	State  EntityValue   `json:"state"`
	Reply  EntityValue   `json:"reply"`
}

const (
	defaultEntityPage = 100
	maxEntityPage     = 1000
	maxCallField      = 512
	maxCallBody       = 1 << 20
	// contentsWait is the timeout for reading the contents of entities.
	contentsWait = 8 * time.Second
)

// contentRoutes returns the routes that expose the contents of entities. IDs are query parameters,
// because clients rewrite path segments such as "..", and because paths appear in logs.
func (s *service) contentRoutes() []route {
	return []route{
		{"GET", "/cluster/entities", s.readContents(s.listEntities, "type", "prefix", "after", "limit", "since", "until", "id", "sent"), true},
		{"GET", "/cluster/entity", s.readContents(s.showEntity, "type", "id"), true},
		{
			"GET", "/cluster/entity/history",
			s.readContents(s.entityHistory, "type", "id", "after", "limit", "since", "until", "newest", "state"), true,
		},
		{"POST", "/cluster/entity/calls", s.handleEntityCall, true},
		{"POST", "/cluster/entity/previews", s.handleEntityPreview, true},
	}
}

// readContents returns a handler that validates the query and responds with the result of read. The parameter
// "type" is required, and so is an "id" that directly follows it.
func (s *service) readContents(read func(context.Context, url.Values) (any, error), parameters ...string) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		query, err := strictQuery(r, parameters...)
		if err != nil {
			return err
		}
		for i, name := range parameters {
			switch {
			case len(query[name]) > 1:
				return badParameter(name, name+" must be set only once")
			case query.Get(name) == "" && (name == "type" || (name == "id" && i == 1)):
				return badParameter(name, name+" is required")
			}
		}

		ctx, cancel := context.WithTimeout(r.Context(), contentsWait)
		defer cancel()

		result, err := read(ctx, query)
		if err == nil {
			WriteJSON(w, http.StatusOK, result)
		}
		return err
	}
}

// entityQuery parses the parameters that lists and histories share.
func entityQuery(values url.Values) (EntityQuery, error) {
	limit, limitErr := pageLimit(values)
	since, sinceErr := timeParameter(values, "since")
	until, untilErr := timeParameter(values, "until")
	err := cmp.Or(limitErr, sinceErr, untilErr)
	if err == nil && values.Has("until") && until.Before(since) {
		err = badParameter("until", "until must not be before since")
	}
	return EntityQuery{Type: values.Get("type"), ID: values.Get("id"), Limit: limit, Since: since, Until: until}, err
}

func (s *service) listEntities(ctx context.Context, values url.Values) (any, error) {
	q, err := entityQuery(values)
	if err != nil {
		return nil, err
	}
	q.Prefix, q.Sent, q.Cursor = values.Get("prefix"), values.Get("sent"), values.Get("after")
	if q.ID != "" && q.Prefix != "" {
		return nil, badParameter("id", "id and prefix cannot be used together")
	}
	return s.Entities.List(ctx, q)
}

// timeParameter returns the zero time if the parameter is missing.
func timeParameter(q url.Values, name string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, q.Get(name))
	if err != nil && q.Has(name) {
		return t, badParameter(name, name+" must be a time such as 2027-03-01T14:00:00Z")
	}
	return t, nil
}

func (s *service) showEntity(ctx context.Context, q url.Values) (any, error) {
	return s.Entities.Show(ctx, q.Get("type"), q.Get("id"))
}

func (s *service) entityHistory(ctx context.Context, values url.Values) (any, error) {
	q, err := entityQuery(values)
	if err != nil {
		return nil, err
	}
	if values.Has("after") {
		if q.After, err = strconv.ParseUint(values.Get("after"), 10, 64); err != nil || q.After >= math.MaxInt64 {
			return nil, badParameter("after", "after must be the number of an event")
		}
	}
	for name, into := range map[string]*bool{"newest": &q.Newest, "state": &q.State} {
		if *into, err = strconv.ParseBool(cmp.Or(values.Get(name), "false")); err != nil {
			return nil, badParameter(name, name+" must be true or false")
		}
	}

	if q.State && q.Until.IsZero() {
		return nil, badParameter("state", "state requires until")
	}
	return s.Entities.History(ctx, q)
}

func pageLimit(q url.Values) (int, error) {
	if !q.Has("limit") {
		return defaultEntityPage, nil
	}
	limit, err := strconv.Atoi(q.Get("limit"))
	if err != nil || limit < 1 || limit > maxEntityPage {
		return 0, badParameter("limit", fmt.Sprintf("limit must be 1 to %d", maxEntityPage))
	}
	return limit, nil
}

func badParameter(name, detail string) error {
	return &Problem{Status: http.StatusBadRequest, Code: "parameter-value", Field: name, Detail: detail}
}

// handleEntityCall handles POST /cluster/entity/calls. The call is logged before it is sent, so that a crash
// cannot hide it, and at Warn, which the default logger does not suppress. Requests, replies and
// error texts are not logged, because they may contain personal data.
func (s *service) handleEntityCall(w http.ResponseWriter, r *http.Request) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}
	c, err := DecodeJSON[EntityCall](w, r, maxCallBody)
	if err != nil {
		return err
	}
	c.Reason = strings.TrimSpace(c.Reason)
	if err := c.validate(false); err != nil {
		return err
	}

	wait, err := preferredWait(r.Header)
	switch {
	case err != nil:
		return err
	case !s.AllowEntityCalls:
		return &Problem{
			Status: http.StatusForbidden, Code: "calls-disabled",
			Detail: "calls to entities are disabled on this node: set Management.AllowEntityCalls (flag --allow-entity-calls) and restart it",
		}
	}

	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	log := s.Logger.With(
		slog.String("entity_type", c.Type), slog.String("entity_id", c.ID), slog.String("method", c.Method), slog.String("command_id", c.CommandID),
		slog.String("reason", c.Reason), slog.String("by", callerOf(ctx)), slog.String("from", r.RemoteAddr))
	log.WarnContext(ctx, "operator call requested")

	reply, err := s.Entities.Call(ctx, c, func(t reflect.Type) (any, error) { return decodeRequest(c.Request, t) })
	if err != nil {
		p := ProblemOf(err)
		log.WarnContext(ctx, "operator call failed", slog.String("code", p.Code), slog.Bool("may_have_run", p.MayHaveRun))
		return err
	}

	log.WarnContext(ctx, "operator call succeeded")
	WriteJSON(w, http.StatusOK, reply)
	return nil
}

// handleEntityPreview handles POST /cluster/entity/previews. It needs only the right to read contents.
func (s *service) handleEntityPreview(w http.ResponseWriter, r *http.Request) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}
	c, err := DecodeJSON[EntityCall](w, r, maxCallBody)
	if err != nil {
		return err
	}
	if err := c.validate(true); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(r.Context(), contentsWait)
	defer cancel()
	preview, err := s.Entities.Preview(ctx, c, func(t reflect.Type) (any, error) { return decodeRequest(c.Request, t) })
	if err == nil {
		WriteJSON(w, http.StatusOK, preview)
	}
	return err
}

func (c EntityCall) validate(preview bool) error {
	for _, f := range []struct{ name, value string }{
		{"type", c.Type},
		{"id", c.ID},
		{"method", c.Method},
		{"request", string(c.Request)},
		{"commandId", c.CommandID},
		{"reason", c.Reason},
	} {
		switch {
		case preview && (f.name == "commandId" || f.name == "reason"):
		case f.value == "":
			return unprocessable("field-missing", f.name, f.name+" is required")
		case f.name != "request" && len(f.value) > maxCallField:
			return unprocessable("field-value", f.name, fmt.Sprintf("%s must be at most %d bytes", f.name, maxCallField))
		}
	}
	return nil
}

// decodeRequest decodes the request of a call as strictly as DecodeJSON decodes a body.
func decodeRequest(text []byte, t reflect.Type) (any, error) {
	v := reflect.New(t)
	if string(text) == "null" && jsontype.Nullable(t) {
		return v.Elem().Interface(), nil
	}
	if err := decodeInto(text, v.Interface(), false); err != nil {
		return nil, unprocessable("request-invalid", "request", strings.Replace(ProblemOf(err).Detail, "the body", "the value", 1))
	}
	return v.Elem().Interface(), nil
}
