package ecstask

import (
	"context"
	"errors"
	"log/slog"

	"github.com/holdfast-go/holdfast/internal/platform/ecslink"
)

// A program with a Task in its holdfast.Config imports this package. That links the SDK of
// AWS, which other programs do not need.
func init() { //nolint:gochecknoinits // importing is how a program asks for the SDK
	ecslink.Link(ecslink.ECS{
		Evidence: func(ctx context.Context, cluster string) (ecslink.Evidence, error) {
			return NewEvidence(ctx, cluster, nil)
		},
		Protection: protect,
	})
}

// protect returns a function that protects the task, nil if there is no ECS agent.
func protect(ctx context.Context, wanted func() (bool, string), logger *slog.Logger) (func(context.Context) error, error) {
	p, err := NewProtection(ProtectionConfig{Wanted: wanted, Logger: logger})
	if errors.Is(err, ErrNotECS) {
		logger.WarnContext(ctx, "task is not protected while it is busy", slog.String("reason", err.Error()))
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return p.Run, nil
}
