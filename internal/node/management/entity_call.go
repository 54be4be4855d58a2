package management

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/sharding"
)

// Call implements httpapi.Entities.
func (e entities) Call(ctx context.Context, c httpapi.EntityCall, decode func(reflect.Type) (any, error)) (httpapi.EntityReply, error) {
	out := httpapi.EntityReply{CommandID: c.CommandID}
	t, err := e.findType(c.Type)
	if err != nil {
		return out, err
	}

	m, err := t.method(c.Method)
	if err != nil {
		return out, err
	}
	var request any
	if typ := m.RequestType(); !codec.IsMessage(typ) {
		request, err = decode(typ)
	} else if request, err = codec.MessageFromJSON(c.Request, typ); err != nil {
		err = &httpapi.Problem{Status: http.StatusUnprocessableEntity, Code: "request-invalid", Field: "request", Detail: err.Error()}
	}
	if err != nil {
		return out, err
	}

	reply, err := e.cfg.Regions.RouteAsk(sharding.CommandID(ctx, c.CommandID), t.def.Name, c.ID, m, request)
	if err != nil {
		p := httpapi.ProblemOf(err)
		if _, rejected := sharding.AsRefusal(err); !rejected && sharding.CodeOf(err) != sharding.CommandReused {
			p.Detail = err.Error() // operators may see what the application's clients may not
		}
		return out, &p
	}
	out.Reply = display(reply)
	return out, nil
}

// method returns a method that the program has declared. Holdfast's own methods cannot be called,
// because they trust their requests.
func (t entityType) method(name string) (*sharding.MethodDef, error) {
	if t.kind == "workflow" || strings.HasPrefix(t.def.Name, "projection/") {
		return nil, problem(http.StatusConflict, "not-callable", "workflows and views cannot be called; use 'holdfast workflows' or 'holdfast views'")
	}
	var names []string
	for known, m := range t.def.Methods {
		if m.RequestType() != nil && !strings.HasPrefix(known, "holdfast.") {
			names = append(names, known)
		}
	}
	if !slices.Contains(names, name) {
		slices.Sort(names)
		return nil, problem(http.StatusNotFound, "method-unknown", "type %q has no method %.200q; it has: %s", t.def.Name, name, cmp.Or(strings.Join(names, ", "), "none"))
	}
	return t.def.Methods[name], nil
}
