package journal

import "sync/atomic"

// Grouping is implemented by a store that commits appends in groups. The waiting commands of a
// durable state share one call of Append only if [As] finds this interface in the store.
type Grouping interface {
	// Groups returns the counts since the store was opened.
	Groups() Groups
}

// Groups holds the statistics of a store that commits appends in groups. Commits is the
// number of groups. Appends is the number of appends in those groups, including rejected
// appends. The mean group size is Appends divided by Commits.
type Groups struct{ Commits, Appends uint64 }

// GroupCounter counts groups for a store. The zero value is ready to use.
type GroupCounter struct{ commits, appends atomic.Uint64 }

// Add counts one commit.
func (c *GroupCounter) Add(appends int) {
	c.commits.Add(1)
	c.appends.Add(uint64(max(appends, 0)))
}

// Groups implements [Grouping].
func (c *GroupCounter) Groups() Groups { return Groups{c.commits.Load(), c.appends.Load()} }
