// Package erasure ties a stored copy of data to the erasure of its sources. The copy is encrypted with one
// secret from each source, and erasing the source deletes that secret. Package api uses it for the responses
// that it records for idempotency keys, and sharding.Record for its results.
//
//	entity ──── secret, stored as a recorded reply ────┐
//	workflow ── the random key in its first event ─────┼──> key ──> Box
//	person ──── secret, derived from the seal key ─────┘
//
// No write is needed at the time of an erasure, so an erasure cannot miss a copy.
package erasure

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	// ErrErased is returned if a source has been erased.
	ErrErased = errors.New("the data has been erased")
	// ErrNoKeyring is returned by Box.Open if none of the keyrings knows a person.
	ErrNoKeyring = errors.New("the keys of a person are not available")
)

// SecretMethod is passed to persistence.CancelCommand to store a secret in an entity, as the reply of the command whose
// ID the context has. The request is the secret, and the reply is its stored form. Using CancelCommand makes the call
// fail immediately on a node that cannot store secrets, whereas a call of a new method would wait for a node
// that has it.
var SecretMethod = &sharding.MethodDef{ //nolint:gochecknoglobals // it never changes
	Name:          "holdfast.secret",
	EncodeRequest: func(secret any) ([]byte, error) { return fmt.Append(nil, secret), nil },
	DecodeReply:   func(stored []byte) (any, error) { return stored, nil },
}

// SharedSecretMethod is like [SecretMethod], for a box that is kept for the store's ordinary retention period. The
// entity may return an earlier secret instead of storing the caller's. The reply is a [Secret].
var SharedSecretMethod = &sharding.MethodDef{ //nolint:gochecknoglobals // it never changes
	Name:          "holdfast.shared-secret",
	EncodeRequest: SecretMethod.EncodeRequest,
	DecodeReply: func(text []byte) (any, error) {
		var s Secret
		err := json.Unmarshal(text, &s)
		return s, err
	},
}

// Secret is a secret that an entity has stored as the reply of a command.
type Secret struct {
	// Command is the ID of the command.
	Command string `json:"command"`
	// Stored is the recorded reply.
	Stored []byte `json:"stored"`
}

// Keyring is a set of keys of package seal. Implementations are comparable.
type Keyring interface {
	// Secret returns a secret that is derived from a person's first key, or nil if the person has no key.
	Secret(ctx context.Context, person string) ([]byte, error)
}

// Observer is notified of the sources that a function uses with its context.
type Observer interface {
	// WillAsk is called before the node sends a call.
	WillAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef)
	// UsedPerson is called when one of a person's values is sealed or opened.
	UsedPerson(k Keyring, person string, secret []byte)
	// UsedWorkflow is called after data of a workflow has been read.
	UsedWorkflow(ctx context.Context, entityType, id string)
}

type observerKey struct{}

// Observe returns a context with an Observer.
func Observe(ctx context.Context, o Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, o)
}

// ObserverOf returns the Observer of ctx, or nil.
func ObserverOf(ctx context.Context) Observer {
	o, _ := ctx.Value(observerKey{}).(Observer)
	return o
}

// WorkflowSecret returns the random key in the first event of a workflow, which is stored nowhere else. It
// returns nil if the workflow does not exist.
func WorkflowSecret(ctx context.Context, store journal.Streams, entityType, id string) ([]byte, error) {
	page, err := store.Read(ctx, record.ForReading(entityType, id), 0, 1)
	if err != nil || len(page.Events) == 0 {
		return nil, err
	}
	var first struct {
		Begun struct {
			Key string `json:"key"`
		} `json:"begun"`
	}
	if err := json.Unmarshal(page.Events[0].Payload, &first); err != nil || first.Begun.Key == "" {
		return nil, err
	}
	return []byte(first.Begun.Key), nil
}

// CheckIntact returns ErrErased if an entity may have been erased since it had seq events.
func CheckIntact(ctx context.Context, store journal.Streams, entityType, id string, seq uint64) error {
	page, err := store.Read(ctx, record.ForReading(entityType, id), 0, 1)
	if err == nil && page.Forgotten >= max(seq, 1) {
		return ErrErased
	}
	return err
}

// Source locates a secret. An entity has Type, ID and Command, a workflow Type and ID, and a person only
// Person.
type Source struct {
	Type    string `json:"type,omitempty"`
	ID      string `json:"id,omitempty"`
	Command string `json:"command,omitempty"`
	Person  string `json:"person,omitempty"`
	// Check is a hash of the secret. It selects among keyrings.
	Check []byte `json:"check"`
}

// Box is encrypted data with the locations of its secrets. It is stored as JSON.
type Box struct {
	Sources []Source `json:"sources"`
	Data    []byte   `json:"data"`
}

// Lock collects the secrets for a Box. The zero value is ready to use.
type Lock struct {
	sources []Source
	secrets [][]byte
}

// Add adds a source, unless its secret is known.
func (l *Lock) Add(s Source, secret []byte) {
	if slices.ContainsFunc(l.secrets, func(known []byte) bool { return bytes.Equal(known, secret) }) {
		return
	}
	s.Check = checkOf(secret)
	l.sources, l.secrets = append(l.sources, s), append(l.secrets, secret)
}

// Empty reports whether there is no source.
func (l *Lock) Empty() bool { return len(l.sources) == 0 }

// Close encrypts data.
func (l *Lock) Close(data []byte) (Box, error) {
	c, err := cipherOf(l.secrets)
	if err != nil {
		return Box{}, err
	}
	return Box{l.sources, c.Seal(nil, nil, data, nil)}, nil
}

// Open returns the data of a box. It only reads from the store.
func (b Box) Open(ctx context.Context, store journal.Streams, keyrings []Keyring) ([]byte, error) {
	l, err := b.readSecrets(ctx, store, keyrings)
	if err != nil {
		return nil, err
	}
	return l.open(b.Data)
}

// readSecrets reads the secrets of a box.
func (b Box) readSecrets(ctx context.Context, store journal.Streams, keyrings []Keyring) (Lock, error) {
	secrets := make([][]byte, len(b.Sources))
	var missing error
	for i, s := range b.Sources {
		var err error
		if secrets[i], err = s.readSecret(ctx, store, keyrings); errors.Is(err, ErrNoKeyring) {
			missing = err // another source may be erased, which takes precedence
		} else if err != nil {
			return Lock{}, err
		}
	}
	return Lock{b.Sources, secrets}, missing
}

func (l *Lock) open(data []byte) ([]byte, error) {
	c, err := cipherOf(l.secrets)
	if err != nil {
		return nil, err
	}
	return c.Open(nil, nil, data, nil)
}

func (s Source) readSecret(ctx context.Context, store journal.Streams, keyrings []Keyring) ([]byte, error) {
	if s.Person == "" {
		secret, err := s.readStoredSecret(ctx, store)
		if err == nil && !s.matches(secret) {
			err = ErrErased
		}
		return secret, err
	}

	failure := ErrNoKeyring
	for _, k := range keyrings {
		secret, err := k.Secret(ctx, s.Person)
		if err != nil {
			failure = err
		} else if s.matches(secret) {
			return secret, nil
		}
	}
	return nil, failure
}

func (s Source) readStoredSecret(ctx context.Context, store journal.Streams) ([]byte, error) {
	if s.Command == "" {
		return WorkflowSecret(ctx, store, s.Type, s.ID)
	}
	command, _, err := store.Command(ctx, record.ForReading(s.Type, s.ID), s.Command)
	return command.Reply, err
}

func (s Source) matches(secret []byte) bool { return string(checkOf(secret)) == string(s.Check) }

func checkOf(secret []byte) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "check %x", secret))
	return sum[:8]
}

func cipherOf(secrets [][]byte) (cipher.AEAD, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "key %x", secrets))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
