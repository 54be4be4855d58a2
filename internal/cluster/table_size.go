package cluster

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
)

// A new node receives the whole table in one message, whose size the transport limits to 16 MiB by default.
const (
	// rowBytes is the approximate size of a shard's row without the name of its type, if node IDs are as long as on ECS.
	rowBytes = 78
	// largeTable is the estimated size above which a node warns. It leaves room for moving shards, whose rows contain
	// a second node ID.
	largeTable = 100_000 * (rowBytes + 10)
	// oversizedLogInterval is the minimum time between two errors about one member.
	oversizedLogInterval = time.Minute

	tableSizeRemedy = "lower Shards of the entity types, which requires stopping all nodes; see docs/how-to/run-a-cluster.md"
)

// warnAboutLargeTable logs a warning if the table for this node's entity types approaches the limit.
func (c *Cluster) warnAboutLargeTable(ctx context.Context) {
	shards, size := 0, 0
	for name, n := range c.cfg.Types {
		shards += n
		size += n * (rowBytes + len(name))
	}

	if size > largeTable {
		c.log.WarnContext(ctx, "entity types have so many Shards that the shard table may outgrow a message, and no node could then join",
			slog.Int("shards", shards), slog.Int("estimated_bytes", size), slog.String("remedy", tableSizeRemedy))
	}
}

func isOversized(err error) bool {
	re, ok := errors.AsType[*remote.Error](err)
	return ok && re.Code == remote.CodeTooLarge
}

func (l *leadership) logOversizedTable(ctx context.Context, to member.Node, err error) {
	l.log.ErrorContext(ctx, "shard table is too large to send, so the member cannot join or catch up; the entity types need fewer Shards",
		slog.String("member", to.String()), slog.String("remedy", tableSizeRemedy), slog.String("error", err.Error()))
}
