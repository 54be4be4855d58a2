package erasure

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/sharding"
)

var errUntracked = errors.New("an entity has read sealed values or too many erasable entities for the response")

// A Collector collects a secret from each erasable entity, workflow and person that a function uses. It is safe
// for concurrent use.
type Collector struct {
	vault    Vault
	indirect provenance.Set

	mu   sync.Mutex
	lock Lock
	// deposited holds the entities that have a secret, by type and ID. The value is true if the secret was
	// stored before the function read the entity.
	deposited map[[2]string]bool
	// failure is set if a source has no secret. The function's result must then not be stored.
	failure error
}

// Observe returns a context that reports to c what the function uses.
func (c *Collector) Observe(ctx context.Context) context.Context {
	return Observe(scope.With(ctx, scope.From(ctx).WithSources(&c.indirect)), c)
}

// WillAsk implements Observer. It stores a secret in an entity before the function calls it. An erasure that
// follows the call then also deletes the secret.
func (c *Collector) WillAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef) {
	switch {
	case m == nil: // the node rejects the call
	case m.Transaction != nil:
		for _, step := range m.Transaction.Steps {
			c.WillAsk(ctx, step.Type, step.ID, step.Method)
		}
	case revealsErasable(m):
		if names, ok := c.vault.Router.(once.TypeNamer); ok {
			entityType = names.TypeName(entityType)
		}
		c.depositSecret(ctx, entityType, id)
	}
}

// revealsErasable reports whether the reply of a method may contain erasable data of its entity.
func revealsErasable(m *sharding.MethodDef) bool {
	made, ok := m.Invoke.(provenance.Method)
	return ok && made.RevealsErasable()
}

// depositSecret stores a secret in an entity, unless it has one. It reports whether the secret has preceded all reads.
func (c *Collector) depositSecret(ctx context.Context, entityType, id string) (early bool) {
	c.mu.Lock()
	early, known := c.deposited[[2]string{entityType, id}]
	c.mu.Unlock()
	if known {
		return early
	}

	secret, err := c.vault.secretOf(ctx, entityType, id)
	if errors.Is(err, sharding.ErrOtherTenant) { // such an entity cannot be read either
		return false
	}

	c.add(Source{Type: entityType, ID: id, Command: secret.Command}, secret.Stored, err)
	if err != nil {
		return false
	}
	early = !slices.ContainsFunc(c.indirect.Sources(), func(s provenance.Source) bool { return s.Type == entityType && s.ID == id })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deposited[[2]string{entityType, id}] = early
	return early
}

// UsedWorkflow implements Observer.
func (c *Collector) UsedWorkflow(ctx context.Context, entityType, id string) {
	secret, err := WorkflowSecret(ctx, c.vault.Store, entityType, id)
	if err == nil && secret == nil {
		err = ErrErased
	}
	c.add(Source{Type: entityType, ID: id}, secret, err)
}

// UsedPerson implements Observer.
func (c *Collector) UsedPerson(k Keyring, person string, secret []byte) {
	c.vault.Keyrings.add(k)
	c.add(Source{Person: person}, secret, nil)
}

// add adds a source with its secret, or the error that has prevented it.
func (c *Collector) add(source Source, secret []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure = cmp.Or(err, c.failure)
	if err == nil && secret != nil {
		c.lock.Add(source, secret)
	}
}

// Lock returns the secrets. It first adds the sources that the called entities have read. Their secrets are stored
// after the data was read, so Lock also checks that no erasure has come in between. After an error, the
// function's result must not be stored.
func (c *Collector) Lock(ctx context.Context) (Lock, error) {
	ctx = scope.With(ctx, scope.From(ctx).AnyTenant()) // the entity was allowed to read them
	var all sync.WaitGroup
	for _, source := range c.indirect.Sources() {
		all.Go(func() {
			switch {
			case source.Kind == provenance.Workflow:
				c.UsedWorkflow(ctx, source.Type, source.ID)
			case source.Kind != provenance.Entity:
				c.add(Source{}, nil, errUntracked)
			case !c.depositSecret(ctx, source.Type, source.ID):
				c.add(Source{}, nil, CheckIntact(ctx, c.vault.Store, source.Type, source.ID, source.Seq))
			}
		})
	}
	all.Wait()
	return c.currentLock()
}

func (c *Collector) currentLock() (Lock, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lock, c.failure
}

// maxKeyrings limits Keyrings. A program normally has one.
const maxKeyrings = 8

// Keyrings holds the most recent seal.Keys that functions have used. The zero value is ready to use.
type Keyrings struct {
	mu   sync.Mutex
	list []Keyring
}

func (k *Keyrings) add(ring Keyring) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Contains(k.list, ring) {
		k.list = append([]Keyring{ring}, k.list[:min(len(k.list), maxKeyrings-1)]...)
	}
}

// All returns the keyrings. The caller must not modify the result.
func (k *Keyrings) All() []Keyring {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.list
}
