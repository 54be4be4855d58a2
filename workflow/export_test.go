package workflow

import "context"

// Handed reports whether the attempt that ctx belongs to has outlived its shard.
func Handed(ctx context.Context) bool { return attemptOf(ctx).isHandedOver() }
