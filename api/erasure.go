package api

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// The idempotency key is part of command IDs, whose format cannot change, so it does not protect a recorded
// response from someone who can read the store. A response that may contain erasable data is therefore stored
// in an erasure.Box instead.

// sources is the Router of a function whose response is recorded. It collects a secret from each erasable
// entity, workflow and person that the function uses.
type sources struct {
	node     *holdfast.Node
	keyrings *keyrings
	keep     bool // as in requestlog.Name
	indirect provenance.Set

	mu   sync.Mutex
	lock erasure.Lock
	seen map[[2]string]bool // by type and ID
	// failure is set if a source has no secret. The response must then not be recorded.
	failure error
}

// RouteAsk implements sharding.Router.
func (s *sources) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) (any, error) {
	return s.node.RouteAsk(s.observe(ctx), entityType, id, m, q)
}

// WillAsk implements erasure.Observer.
func (s *sources) WillAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef) {
	if m == nil || m.Transaction == nil {
		s.deposit(ctx, entityType, id, m)
		return
	}
	for _, step := range m.Transaction.Steps {
		s.deposit(ctx, step.Type, step.ID, step.Method)
	}
}

// RouteTell implements sharding.Router.
func (s *sources) RouteTell(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) error {
	s.deposit(ctx, entityType, id, m)
	return s.node.RouteTell(ctx, entityType, id, m, q)
}

// deposit stores a secret in an entity before the function calls it. An erasure that follows the call then
// also deletes the secret.
func (s *sources) deposit(ctx context.Context, entityType, id string, m *sharding.MethodDef) {
	if m == nil { // the node rejects the call
		return
	}
	if made, ok := m.Invoke.(provenance.Method); ok && made.RevealsErasable() {
		s.depositIn(ctx, s.node.TypeName(entityType), id)
	}
}

// depositIn stores a secret in an entity, unless it has one.
func (s *sources) depositIn(ctx context.Context, entityType, id string) {
	s.mu.Lock()
	known := s.seen[[2]string{entityType, id}]
	s.mu.Unlock()
	if known {
		return
	}
	command := "secret-" + rand.Text()
	if s.keep {
		command = journal.KeepPrefix + command
	}
	ctx = sharding.CommandID(erasure.Observe(scope.With(ctx, scope.From(ctx).WithInvocation(nil)), nil), command)
	reply, err := persistence.Void(ctx, s.node, entityType, id, erasure.SecretMethod, rand.Text())
	if sharding.CodeOf(err) != sharding.Malformed { // Malformed comes from an older node, which cannot store a secret
		secret, _ := reply.([]byte)
		s.add(erasure.Source{Type: entityType, ID: id, Command: command}, secret, err)
	}
}

var errUntracked = errors.New("an entity has read sealed values or too many erasable entities for the response")

// addIndirect adds the sources that the called entities have read. Their secrets are stored after the data was
// read, so it also checks that no erasure has come in between.
func (s *sources) addIndirect(ctx context.Context) {
	ctx = AnyTenant(ctx) // the entity was allowed to read them
	var all sync.WaitGroup
	for _, source := range s.indirect.Sources() {
		all.Go(func() {
			if source.Kind == provenance.Workflow {
				s.UsedWorkflow(ctx, source.Type, source.ID)
				return
			}
			err := errUntracked
			if source.Kind == provenance.Entity {
				s.depositIn(ctx, source.Type, source.ID)
				err = erasure.CheckIntact(ctx, s.node.Journal(), source.Type, source.ID, source.Seq)
			}
			s.add(erasure.Source{}, nil, err)
		})
	}
	all.Wait()
}

// observe returns a context that reports to s what the function uses.
func (s *sources) observe(ctx context.Context) context.Context {
	return erasure.Observe(scope.With(ctx, scope.From(ctx).WithSources(&s.indirect)), s)
}

// UsedWorkflow implements erasure.Observer.
func (s *sources) UsedWorkflow(ctx context.Context, entityType, id string) {
	secret, err := erasure.WorkflowSecret(ctx, s.node.Journal(), entityType, id)
	if err == nil && secret == nil {
		err = erasure.ErrErased
	}
	s.add(erasure.Source{Type: entityType, ID: id}, secret, err)
}

// UsedPerson implements erasure.Observer.
func (s *sources) UsedPerson(k erasure.Keyring, person string, secret []byte) {
	s.keyrings.add(k)
	s.add(erasure.Source{Person: person}, secret, nil)
}

// add adds a source with its secret, or the error that has prevented it.
func (s *sources) add(source erasure.Source, secret []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failure = err
	} else if secret != nil {
		s.seen[[2]string{source.Type, source.ID}] = true
		s.lock.Add(source, secret)
	}
}

// record adds a response to a result. If the response may contain erasable data, it is stored as a box with
// the given name.
func (s *sources) record(ctx context.Context, log *requestlog.Log, name requestlog.Name, resp *response, result *attemptResult) error {
	empty := len(resp.Body) == 0 && len(resp.Headers) == 0
	if !empty {
		s.addIndirect(ctx)
	}
	s.mu.Lock()
	lock, failure := s.lock, s.failure
	s.mu.Unlock()
	if empty || lock.Empty() && failure == nil {
		result.Response, result.Ran = resp, nil
		return nil
	}
	if failure != nil {
		return failure
	}
	text, err := json.Marshal(resp)
	if err != nil {
		return err
	}
	box, err := lock.Close(text)
	if err == nil {
		err = log.PutBox(ctx, name, box)
	}
	result.Boxed = err == nil
	return err
}

// unbox returns a response that is stored in a box. It returns nil if this node has not used the keys that the
// box needs. The function must then run again.
func (m *Mux) unbox(ctx context.Context, log *requestlog.Log, name requestlog.Name) (resp *response, err error) {
	text, err := log.OpenBox(ctx, name, m.keyrings.all())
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

// maxKeyrings limits the keyrings of a Mux. A program normally has one.
const maxKeyrings = 8

// keyrings holds the most recent seal.Keys that the functions of a Mux have used.
type keyrings struct {
	mu   sync.Mutex
	list []erasure.Keyring
}

func (k *keyrings) add(ring erasure.Keyring) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Contains(k.list, ring) {
		k.list = append([]erasure.Keyring{ring}, k.list[:min(len(k.list), maxKeyrings-1)]...)
	}
}

func (k *keyrings) all() []erasure.Keyring {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.list
}
