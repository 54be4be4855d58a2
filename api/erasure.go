package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The idempotency key is part of command IDs, whose format cannot change, so it does not protect a recorded
// response from someone who can read the store. A response that may contain erasable data is therefore stored
// in an erasure.Box instead.

// sources is the Router of a function whose response is recorded. It collects a secret from each erasable
// entity, workflow and person that the function uses.
type sources struct {
	*erasure.Collector

	node *holdfast.Node
}

// vault returns the Vault of a request. keep is as in requestlog.Name.
func (m *Mux) vault(keep bool) erasure.Vault {
	return erasure.Vault{Store: m.node.Journal(), Void: persistence.CancelCommand, Keyrings: &m.keyrings, Router: m.node, ShortLived: !keep}
}

// RouteAsk implements sharding.Router.
func (s *sources) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) (any, error) {
	if scope.From(ctx).Naming().Record == "" { // a Record has its own Collector, which passes its sources on
		ctx = s.Observe(ctx)
	}
	return s.node.RouteAsk(ctx, entityType, id, m, q)
}

// RouteTell implements sharding.Router.
func (s *sources) RouteTell(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) error {
	s.WillAsk(ctx, entityType, id, m)
	return s.node.RouteTell(ctx, entityType, id, m, q)
}

// recordResponse adds a response to a result. If the response may contain erasable data, recordResponse returns it
// as a box instead.
func (s *sources) recordResponse(ctx context.Context, resp *response, result *attemptResult) (*erasure.Box, error) {
	var lock erasure.Lock
	if len(resp.Body) > 0 || len(resp.Headers) > 0 {
		var err error
		if lock, err = s.Lock(ctx); err != nil {
			return nil, err
		}
	}

	if lock.Empty() {
		result.Response, result.Ran = resp, nil
		return nil, nil
	}
	text, err := json.Marshal(resp)
	if err != nil {
		return nil, err
	}

	box, err := lock.Close(text)
	if err != nil {
		return nil, err
	}
	return &box, nil
}

// unboxResponse returns a response that is stored in a box. It returns nil if this node has not used the keys that the
// box needs. The function must then run again.
func (m *Mux) unboxResponse(ctx context.Context, log *requestlog.Log, name requestlog.Name) (resp *response, err error) {
	text, err := log.OpenBox(ctx, name, m.keyrings.All())
	switch {
	case errors.Is(err, erasure.ErrNoKeyring):
		return nil, nil
	case errors.Is(err, erasure.ErrErased):
		return nil, errResponseErased()
	case err != nil:
		return nil, sharding.Errorf(sharding.Lost, "the request has succeeded, but its response cannot be read: %v", err)
	}
	err = json.Unmarshal(text, &resp)
	return resp, err
}

func errResponseErased() *httpapi.Problem {
	return &httpapi.Problem{
		Status: http.StatusGone, Code: "response-erased", MayHaveRun: true,
		Detail: "a request with this idempotency key has run, but its response has been erased",
	}
}
