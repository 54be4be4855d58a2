package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// Operator executes admin operations and provides the cluster's placement data.
//
// Internal to Holdfast: it can change in any release.
type Operator interface {
	// Order has the cluster's leader execute an admin operation. It can be called on any
	// node. If it returns a [*Problem], the server sends that Problem to the client. The
	// Problem's MayHaveRun field reports whether the operation may have taken effect.
	Order(ctx context.Context, o Order) (cluster.OrderReport, error)
	// Explain reports why a shard is or is not being served. It returns false if the shard does not
	// exist.
	Explain(key placement.Key) (placement.Explanation, bool)
	// Here returns this node's state for a shard. It returns false if the node does not know the
	// entity type.
	Here(key placement.Key) (ShardHere, bool)
	// Placement returns a copy of the current shard placement.
	Placement() Placement
}

// Order is an admin operation, such as cordoning a node or moving a shard.
type Order struct {
	// Kind is the operation's name, such as "cordon-node" or "move-shard".
	Kind string
	// Node is the target member, or the destination of a shard.
	Node member.NodeID
	// Shard is the target shard.
	Shard placement.Key
	// Entity is the ID of the target entity. Its type is Shard.Type.
	Entity string
	// DryRun reports the planned changes without applying them.
	DryRun bool
}

// OrderAnswer is the response to an admin operation.
type OrderAnswer struct {
	// Order is the kind of operation. DryRun is set if nothing was applied.
	Order  string `json:"order"`
	DryRun bool   `json:"dryRun"`
	// Index is the version of the cluster's table that includes the operation. In a dry
	// run, it is the version on which the plan is based.
	Index uint64 `json:"index"`
	// Changes describes each change. It is empty if the cluster was already in the requested state.
	Changes []string `json:"changes"`
	// Steps lists the changes to shards. It includes both the direct changes and the
	// planned consequences, such as the shard moves that follow a drain. The leader
	// applies the planned steps afterwards.
	Steps []OrderStep `json:"steps"`
	// Reasons explains the plan.
	Reasons []OrderReason `json:"reasons"`
	// Members lists the affected members in their new state.
	Members []OrderMember `json:"members"`
}

// OrderStep is a change of one shard.
type OrderStep struct {
	Step  string        `json:"step"`
	Type  string        `json:"type"`
	Shard int           `json:"shard"`
	Node  member.NodeID `json:"node,omitempty"`
}

// OrderReason explains why steps are or are not taken.
type OrderReason struct {
	Type   string `json:"type"`
	Action string `json:"action"`
	Shards int    `json:"shards"`
	Text   string `json:"text"`
}

// OrderMember is a member that an admin operation changes.
type OrderMember struct {
	ID     member.NodeID `json:"id"`
	Addr   string        `json:"addr"`
	Status string        `json:"status"`
}

// answerOf converts a report to a response, replacing member IDs in its messages with member names.
func answerOf(o Order, r cluster.OrderReport, members []member.Member) OrderAnswer {
	out := OrderAnswer{
		Order: o.Kind, DryRun: o.DryRun, Index: r.Index, Changes: []string{},
		Steps: []OrderStep{}, Reasons: []OrderReason{}, Members: []OrderMember{},
	}
	for _, change := range r.Changes {
		out.Changes = append(out.Changes, withMemberNames(members, change))
	}

	for _, op := range r.Ops {
		out.Steps = append(out.Steps, OrderStep{op.Kind.String(), op.Key.Type, op.Key.Shard, op.Node})
	}
	for _, reason := range r.Reasons {
		out.Reasons = append(out.Reasons, OrderReason{reason.Type, string(reason.Action), reason.Shards, withMemberNames(members, reason.Text)})
	}

	for _, m := range r.Members {
		out.Members = append(out.Members, OrderMember{m.ID, m.Addr, m.Status.String()})
	}
	return out
}

// OrderRequest is the request body of an admin operation, sent as JSON or as a form.
type OrderRequest struct {
	// Operation is the name of the operation, in any letter case. The valid names depend
	// on the target:
	//
	//   - for a member: "leave", "down", "cordon", "uncordon" or "drain";
	//   - for a shard: "move", "pin", "unpin", "cordon" or "uncordon";
	//   - for an entity: "free".
	Operation string `json:"operation"`
	// Node is the ID, ID prefix or address of the member to move or pin a shard to.
	Node string `json:"node,omitempty"`
}

const (
	// orderWait is the default timeout of an admin operation.
	orderWait    = 20 * time.Second
	maxOrderWait = 50 * time.Second // within the server's own timeout
	maxOrderBody = 4 << 10
)

// handleMemberOrder handles PUT /cluster/members/{node}.
func (s *service) handleMemberOrder(w http.ResponseWriter, r *http.Request) error {
	req, err := decodeOrder(w, r)
	if err != nil {
		return err
	}
	if req.Node != "" {
		return unprocessable("field-unknown", "node", "the member must be specified in the path only")
	}
	return s.executeMemberOrder(w, r, req.Operation)
}

// handleDeleteMember handles DELETE /cluster/members/{node}: the member leaves.
func (s *service) handleDeleteMember(w http.ResponseWriter, r *http.Request) error {
	return s.executeMemberOrder(w, r, "leave")
}

func (s *service) executeMemberOrder(w http.ResponseWriter, r *http.Request, operation string) error {
	kind, err := orderKind(operation, "node", "leave", "down", "cordon", "uncordon", "drain")
	if err != nil {
		return err
	}
	m, err := findMember(s.Cluster.View().Members, pathParam(r, "node"))
	if err != nil {
		return err
	}
	return s.executeOrder(w, r, Order{Kind: kind, Node: m.ID}, s.Operator.Order)
}

// handleShardOrder handles PUT /cluster/shards/{type}/{shard}.
func (s *service) handleShardOrder(w http.ResponseWriter, r *http.Request) error {
	req, err := decodeOrder(w, r)
	if err != nil {
		return err
	}
	kind, err := orderKind(req.Operation, "shard", "move", "pin", "unpin", "cordon", "uncordon")
	if err != nil {
		return err
	}

	key, _, err := s.shardFromPath(r)
	if err != nil {
		return err
	}
	o := Order{Kind: kind, Shard: key}
	needsNode := kind == "move-shard" || kind == "pin-shard"
	switch {
	case needsNode && req.Node == "":
		return unprocessable("field-missing", "node", req.Operation+" needs a node: set it to the destination member")
	case !needsNode && req.Node != "":
		return unprocessable("field-unknown", "node", req.Operation+" takes no node")
	case needsNode:
		m, err := findMember(s.Cluster.View().Members, req.Node)
		if err != nil {
			return err
		}
		o.Node = m.ID
	}
	return s.executeOrder(w, r, o, s.Operator.Order)
}

// handleRebalance handles POST /cluster/rebalance.
func (s *service) handleRebalance(w http.ResponseWriter, r *http.Request) error {
	return s.executeOrder(w, r, Order{Kind: "rebalance"}, s.Operator.Order)
}

// executeOrder executes an admin operation, logs it and writes the response.
func (s *service) executeOrder(w http.ResponseWriter, r *http.Request, o Order,
	execute func(context.Context, Order) (cluster.OrderReport, error),
) error {
	query, err := strictQuery(r, "dry-run")
	if err != nil {
		return err
	}
	if o.DryRun, err = boolParameter(query, "dry-run"); err != nil {
		return err
	}

	wait, err := preferredWait(r.Header)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()

	report, err := execute(ctx, o)
	outcome := "done"
	if err != nil {
		outcome = err.Error()
	}

	s.Logger.InfoContext(r.Context(), "order given by the management api",
		slog.String("order", o.Kind), slog.String("member", string(o.Node)), slog.String("shard", shardText(o)), slog.String("entity_id", o.Entity), slog.Bool("dry_run", o.DryRun),
		slog.String("by", callerOf(r.Context())), slog.String("from", r.RemoteAddr), slog.String("outcome", outcome))
	if err != nil {
		return err
	}
	WriteJSON(w, http.StatusOK, answerOf(o, report, s.Cluster.View().Members))
	return nil
}

func shardText(o Order) string {
	if o.Shard.Type == "" || o.Entity != "" {
		return o.Shard.Type
	}
	return o.Shard.String()
}

// orderKind returns the kind of an operation. For example, "cordon" on a "node" is "cordon-node".
func orderKind(operation, subject string, known ...string) (string, error) {
	name := strings.ToLower(operation)
	switch {
	case slices.Contains(known, name):
		return name + "-" + subject, nil
	case operation == "":
		return "", &Problem{Status: http.StatusBadRequest, Code: "operation-missing", Field: "operation", Detail: fmt.Sprintf("the operation is required: use %s", strings.Join(known, ", "))}
	}
	return "", &Problem{Status: http.StatusBadRequest, Code: "operation-unknown", Field: "operation", Detail: fmt.Sprintf("there is no operation %.100q here: use %s", operation, strings.Join(known, ", "))}
}

// decodeOrder reads the request body of an admin operation.
func decodeOrder(w http.ResponseWriter, r *http.Request) (OrderRequest, error) {
	body, err := ReadBody(w, r, maxOrderBody)
	if err != nil {
		return OrderRequest{}, err
	}
	kind := r.Header.Get("Content-Type")
	if strings.HasPrefix(strings.ToLower(kind), "application/x-www-form-urlencoded") && !bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) {
		return parseOrderForm(string(body))
	}
	return decodeJSON[OrderRequest](kind, body)
}

func parseOrderForm(body string) (OrderRequest, error) {
	var req OrderRequest
	if err := parseForm(body, map[string]*string{"operation": &req.Operation, "node": &req.Node}); err != nil {
		return OrderRequest{}, err
	}
	return req, nil
}

// parseForm reads "operation=move&node=…", strictly.
func parseForm(body string, fields map[string]*string) error {
	values, err := url.ParseQuery(strings.TrimSpace(body))
	if err != nil {
		return &Problem{Status: http.StatusBadRequest, Code: "body-not-form", Detail: fmt.Sprintf("the body is not a valid form: %v", err)}
	}
	for name, given := range values {
		field := fields[name]
		switch {
		case field == nil:
			return unprocessable("field-unknown", name, fmt.Sprintf("field %.200q is not known here%s", name, spelling.Suggestion(name, slices.Sorted(maps.Keys(fields)))))
		case len(given) > 1:
			return unprocessable("field-twice", name, fmt.Sprintf("field %.200q is given twice", name))
		case !utf8.ValidString(given[0]):
			return &Problem{Status: http.StatusBadRequest, Code: "body-not-utf8", Field: name, Detail: fmt.Sprintf("field %.200q is not valid UTF-8", name)}
		}
		*field = given[0]
	}
	return nil
}

// boolParameter reads a parameter that is true, false, or given without a value.
func boolParameter(query url.Values, name string) (bool, error) {
	values, ok := query[name]
	if !ok {
		return false, nil
	}
	if len(values) == 1 {
		switch values[0] {
		case "", "true":
			return true, nil
		case "false":
			return false, nil
		}
	}
	return false, &Problem{Status: http.StatusBadRequest, Code: "parameter-value", Field: name, Detail: name + " must be true or false, once"}
}

// preferredWait returns the timeout that the client requested for an admin operation (RFC 7240).
func preferredWait(h http.Header) (time.Duration, error) {
	for _, line := range h.Values("Prefer") {
		for preference := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(preference), "=")
			if !strings.EqualFold(strings.TrimSpace(name), "wait") {
				continue
			}
			seconds, err := strconv.Atoi(strings.Trim(strings.TrimSpace(value), `"`))
			if err != nil || seconds < 1 {
				return 0, &Problem{Status: http.StatusBadRequest, Code: "prefer-wait", Field: "Prefer", Detail: "Prefer: wait= needs a number of seconds, at least 1"}
			}
			return min(time.Duration(min(seconds, 1000))*time.Second, maxOrderWait), nil
		}
	}
	return orderWait, nil
}
