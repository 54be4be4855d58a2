package erasure

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// secretsTimeout limits the time for storing or reading the secrets of a result.
	secretsTimeout = 4 * time.Second
	// maxBoxBytes keeps a result with its sources within the size of a record in every store.
	maxBoxBytes = 128 << 10
)

// Vault stores and finds secrets. It implements once.Vault.
type Vault struct {
	Store journal.Streams
	// Void is persistence.CancelCommand, which this package cannot import.
	Void     func(ctx context.Context, r sharding.Router, entityType, id string, m *sharding.MethodDef, request any) (any, error)
	Keyrings *Keyrings
	// Router defaults to the Router of the function's context.
	Router sharding.Router
	// ShortLived is set if the secrets need not be kept for journal.KeepFor.
	ShortLived bool
	// Owner is the entity or workflow that has provided the function's input, if it can be erased.
	Owner provenance.Source
}

// OwnerOf returns the Owner, without an ID, for a function that receives the events of an entity type.
func OwnerOf(name string, entityType any) provenance.Source {
	if t, ok := entityType.(sharding.Caller); ok {
		for _, m := range t.CallDefinition().Methods {
			if revealsErasable(m) {
				return provenance.Source{Kind: provenance.Entity, Type: name}
			}
		}
	}
	return provenance.Source{}
}

// Collector returns a Collector for one run of a function.
func (v Vault) Collector(ctx context.Context) *Collector {
	if v.Router == nil {
		v.Router = sharding.RouterOf(ctx)
	}
	return &Collector{vault: v, deposited: map[[2]string]bool{}}
}

// secretOf returns a secret that an entity keeps for as long as a new box, unless the entity is erased.
func (v Vault) secretOf(ctx context.Context, entityType, id string) (Secret, error) {
	command := "secret-" + rand.Text()
	if !v.ShortLived {
		command = journal.KeepPrefix + command
	}
	ctx = sharding.CommandID(sharding.Live(Observe(ctx, nil)), command)
	if v.ShortLived {
		reply, err := v.Void(ctx, v.Router, entityType, id, SharedSecretMethod, rand.Text())
		secret, _ := reply.(Secret)
		return secret, err
	}
	reply, err := v.Void(ctx, v.Router, entityType, id, SecretMethod, rand.Text())
	stored, _ := reply.([]byte)
	return Secret{command, stored}, err
}

// Keep implements once.Vault.
func (v Vault) Keep(ctx context.Context, f func(context.Context) ([]byte, error)) (kept once.Kept, err error) {
	c := v.Collector(ctx)

	// The owner's secret is collected before f runs, so that an erasure during f also covers the result.
	if v.Owner.Kind == provenance.Workflow {
		c.UsedWorkflow(ctx, v.Owner.Type, v.Owner.ID)
	} else if v.Owner.Kind != "" {
		c.depositSecret(ctx, v.Owner.Type, v.Owner.ID)
	}
	if _, err := c.currentLock(); err != nil && !errors.Is(err, ErrErased) {
		return kept, err
	}

	defer func() {
		lock, err := c.currentLock()
		addToOuterCollector(ctx, lock, err)
		scope.From(ctx).Sources().Add(c.indirect.Sources()...)
	}()

	result, err := f(c.Observe(ctx))
	if err != nil || len(result) == 0 {
		return kept, err
	}

	// f has already had its effects, so its result is kept even if ctx is done.
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), secretsTimeout)
	defer cancel()

	lock, err := c.Lock(limited)
	switch {
	case errors.Is(err, ErrErased), errors.Is(err, errUntracked):
		return once.Kept{Withheld: true}, nil
	case err != nil:
		return kept, err
	case lock.Empty():
		return once.Kept{Value: result}, nil
	}

	box, err := lock.Close(result)
	if err == nil {
		kept.Box, err = json.Marshal(box)
	}
	if len(kept.Box) > maxBoxBytes {
		kept = once.Kept{Withheld: true}
	}
	return kept, err
}

// Open implements once.Vault.
func (v Vault) Open(ctx context.Context, stored []byte) ([]byte, error) {
	var box Box
	if err := json.Unmarshal(stored, &box); err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), secretsTimeout)
	defer cancel()
	lock, err := box.readSecrets(limited, v.Store, v.Keyrings.All())
	if errors.Is(err, ErrErased) || errors.Is(err, ErrNoKeyring) {
		return nil, fmt.Errorf("%w: %w", err, once.ErrErased)
	} else if err != nil {
		return nil, err
	}
	addToOuterCollector(ctx, lock, nil)
	return lock.open(box.Data)
}

// addToOuterCollector adds the sources of a result to the Collector of the calling function, whose own result may
// contain it.
func addToOuterCollector(ctx context.Context, lock Lock, failure error) {
	if outer, ok := ObserverOf(ctx).(*Collector); ok {
		outer.add(Source{}, nil, failure)
		for i, source := range lock.sources {
			outer.add(source, lock.secrets[i], nil)
		}
	}
}
