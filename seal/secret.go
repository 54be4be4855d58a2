package seal

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/scope"
)

// keyring lets package api encrypt a recorded response with the keys of the persons whose values it may
// contain.
type keyring struct{ keys *Keys }

// Secret implements erasure.Keyring.
func (r keyring) Secret(ctx context.Context, person string) ([]byte, error) {
	key, err := r.keys.keyForOpening(ctx, person, 0)
	switch {
	case errors.Is(err, ErrErased):
		return nil, erasure.ErrErased
	case errors.Is(err, ErrUnreadable):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return secretOf(key), nil
}

func secretOf(key []byte) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write([]byte("holdfast recorded response"))
	return mac.Sum(nil)
}

// recordUse reports that the caller has the plain text of one of a person's values.
func (k *Keys) recordUse(ctx context.Context, person string, keys [][]byte) {
	if o := erasure.ObserverOf(ctx); o != nil {
		o.UsedPerson(keyring{k}, person, secretOf(keys[0]))
	} else {
		scope.From(ctx).Sources().Add(provenance.Source{Kind: provenance.Untracked})
	}
}
