package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// maxSkew is how far a node's clock may differ from the server's before command records get the server's
	// time. It is half of what the clock of another node may be off, and far below any retention.
	maxSkew = 10 * time.Second
	// importedAge is the difference from the node's time at which a command counts as imported, not as new.
	importedAge = time.Minute
)

// clock estimates the server's time. Only this time decides the age of command records: nodes whose clocks
// differ by days would otherwise delete each other's.
type clock struct {
	mu sync.Mutex
	// server is the server's time at the moment at, which has a monotonic reading.
	server, at time.Time
}

// sync reads the server's clock, unless it was read within the last hour.
func (c *clock) sync(ctx context.Context, conn querier) error {
	c.mu.Lock()
	known := !c.at.IsZero() && time.Since(c.at) < time.Hour
	c.mu.Unlock()
	if known {
		return nil
	}
	var server time.Time
	if err := conn.QueryRow(ctx, "SELECT clock_timestamp()").Scan(&server); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server, c.at = server, time.Now()
	return nil
}

// commandTime returns the time to store for a command with time t. now is the node's time. A command that is not
// new keeps its time.
func (c *clock) commandTime(t, now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at.IsZero() || t.Sub(now).Abs() > importedAge {
		return t
	}
	if server := c.server.Add(time.Since(c.at)); server.Sub(now).Abs() > maxSkew {
		return server
	}
	return t
}

// isImported reports whether an append copies a command record from another store. Such a record already has its
// time, and keeps it even if the importer's clock is wrong.
func isImported(a *journal.Append) bool {
	return a.Command != nil && !a.Time.IsZero() && a.Command.Time.Equal(a.Time)
}
