package journal

import (
	"context"
	"strings"
	"time"
)

const (
	// KeepPrefix is a prefix for the IDs of commands that may be retried after a long time,
	// such as the commands that workflows send. A store keeps the record of such a command
	// for at least KeepFor, even if its normal retention period is shorter. Because the
	// prefix is part of the ID, every node and store that handles the command can see the
	// prefix.
	KeepPrefix = "keep30d-"
	// KeepFor is the minimum retention for commands with KeepPrefix.
	KeepFor = 30 * 24 * time.Hour
)

// Keep returns the minimum time for which the command's record must be kept, or 0 if the store's
// normal retention applies.
func (c *Command) Keep() time.Duration {
	if strings.HasPrefix(c.ID, KeepPrefix) {
		return KeepFor
	}
	return 0
}

// Keeper is the part of a [Journal] with which a store declares that it supports [KeepPrefix].
type Keeper interface {
	// Keeps is a marker method and does nothing.
	Keeps()
}

// Renewer is the part of a [Journal] that extends the life of a command record.
type Renewer interface {
	// RenewCommand restarts the retention period of a record, if the record exists. It needs no
	// token, and is safe to repeat.
	RenewCommand(ctx context.Context, s Stream, id string) error
}
