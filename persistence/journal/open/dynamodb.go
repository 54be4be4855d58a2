//go:build !holdfast_noaws

package open

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
)

func dynamoDBOpener(text string) (opener, error) {
	cfg, err := dynamodb.ParseURL(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrURL, err)
	}
	return func(ctx context.Context, c Config) (Store, error) {
		cfg := cfg
		cfg.Retention, cfg.Logger = cmp.Or(cfg.Retention, c.Retention), c.Logger
		cfg.PassiveTail = c.passive
		return storeOrNil(dynamodb.Open(ctx, cfg))
	}, nil
}

// isPermanent reports whether a store is unavailable for a reason that retrying does not fix.
func isPermanent(err error) bool {
	return errors.Is(err, dynamodb.ErrNoTable) || errors.Is(err, dynamodb.ErrDenied)
}
