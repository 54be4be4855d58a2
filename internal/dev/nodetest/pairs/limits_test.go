//go:build pairs

package pairs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster"
)

// An exit is the end of a healthy node.
type exit struct {
	err error
	at  time.Duration
	// members is the number of members that no event had stopped, including this one.
	members int
}

func (e exit) String() string {
	return fmt.Sprintf("after %v, with %d members: %v", e.at, e.members, e.err)
}

// has reports whether the name of one of the cell's events starts with one of the prefixes.
func (c cell) has(prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(c.first.name, p) || strings.HasPrefix(c.second.name, p) })
}

// explains reports whether the manual describes an exit as a limit. Add a case only together with that description.
func (c cell) explains(e exit) bool {
	// docs/how-to/run-a-cluster.md, "Split brain": a partition of two nodes is an even split, so one of them
	// starts the next generation without the other.
	return c.has("blip", "pause") && e.members <= 2 && errors.Is(e.err, cluster.ErrSuperseded)
}

// fails reports whether a class fails the test in this cell.
func (c cell) fails(class string, res *result) bool {
	switch class {
	case "wrong", "never", "killed", "blind", "kit":
		return true
	case "exit", "person":
		return len(res.HealthyExits) == 0 || slices.ContainsFunc(res.HealthyExits, func(e exit) bool { return !c.explains(e) })
	}
	return false
}
