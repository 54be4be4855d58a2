package generation

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Claim is the claim row as the store keeps it. [Row] is its decoded form.
type Claim struct {
	// Generation is 0 when the cluster has never formed.
	Generation uint64
	// Owner is the node that formed the generation, as id@host:port, followed by the
	// lease and the cluster's id; see [Row].
	Owner string
	// Voters lists the voters as id@host:port; see [Row]. It is empty after a graceful shutdown of
	// the generation.
	Voters []string
	// Version is used for compare-and-set.
	Version uint64
}

// Row is a decoded claim. While a voter change is registered and may be in progress,
// either set of voters may decide:
//
//	stored           Voters    Next
//	a b c            a b c     none
//	a b +c           a b       a b c     c is being promoted
//	a b -c           a b c     a b       c is being removed
type Row struct {
	Generation uint64
	Owner      string
	Version    uint64
	// Voters and Next are the voter sets before and after the pending change. Next is nil if no
	// change is pending.
	Voters, Next []member.Node
	// Changing means that a change is pending. Next may be empty then.
	Changing bool
	// Since is the log index of the voter set that precedes the pending change, or 0 if it was not
	// recorded. A member that has the same voters from an earlier entry has not seen this change.
	Since uint64
	// ID distinguishes this cluster from others with the same name in other stores. It
	// is the id of the node that formed the first generation. Rows written before ids
	// were introduced have none.
	ID string
	// Abdicated means that the side with the quorum has left the generation to another
	// side (see sbr.KeepOldest).
	Abdicated bool
	// Lease is how long a leader may confirm sessions after writing the row. It is 0 if any leader
	// of this generation may confirm sessions without writing the row.
	Lease time.Duration
	// Lossy is set if all members allow fewer than half of the voters to claim the next
	// generation. Members whose release lacks this setting never allow it.
	Lossy bool
	// Lock identifies a store lock that one process holds until it exits. No other process can
	// have had a session in this or an earlier generation. Lock is empty if the store has no such
	// locks, and is cleared before another node may join.
	Lock string
}

// abdicated is the entry in Claim.Voters that represents Row.Abdicated.
const abdicated = "!abdicated"

// ofCluster separates the owner from the cluster's id in the stored owner. The id is
// kept there so that a generation that was shut down gracefully has an empty list of
// voters.
const ofCluster = " of cluster "

// ofLease separates the owner from the lease in the stored owner. Releases without
// leases read it as a part of the owner's name.
const ofLease = " lease "

// isLossy represents Row.Lossy in the stored owner. It precedes the suffixes above.
const isLossy = " lossy"

// ofChange separates the owner from Since in the stored owner, in the same way.
const ofChange = " since "

// ofLock separates the owner from Lock in the stored owner, in the same way.
const ofLock = " alone with lock "

// Parse decodes a stored claim. The error names the malformed entry.
func Parse(c Claim) (Row, error) {
	r := Row{Generation: c.Generation, Version: c.Version}
	// Claim appends optional fields to the owner. Remove them in the reverse order.
	r.Owner, r.ID, _ = strings.Cut(c.Owner, ofCluster)
	var errs []error
	if owner, lease, ok := strings.Cut(r.Owner, ofLease); ok {
		d, err := time.ParseDuration(lease)
		if err != nil || d <= 0 {
			errs = append(errs, fmt.Errorf("claim of generation %d: lease %q is not a duration: repair the row or remove it", c.Generation, lease))
		}
		r.Owner, r.Lease = owner, max(d, 0)
	}

	if owner, since, ok := strings.Cut(r.Owner, ofChange); ok {
		index, err := strconv.ParseUint(since, 10, 64)
		if err != nil {
			errs = append(errs, fmt.Errorf("claim of generation %d: %q is not an index in the log: repair the row or remove it", c.Generation, since))
		}
		r.Owner, r.Since = owner, index
	}

	r.Owner, r.Lock, _ = strings.Cut(r.Owner, ofLock)
	r.Owner, r.Lossy = strings.CutSuffix(r.Owner, isLossy)

	// During a change of voters, "+" marks a voter that is being added and "-" one that is being removed.
	for _, entry := range c.Voters {
		if entry == abdicated {
			r.Abdicated = true
			continue
		}
		text, added := strings.CutPrefix(entry, "+")
		text, removed := strings.CutPrefix(text, "-")
		id, addr, ok := strings.Cut(text, "@")
		if !ok || id == "" || addr == "" || (added && removed) {
			errs = append(errs, fmt.Errorf("claim of generation %d: voter %q is not id@host:port: repair the row or remove it", c.Generation, entry))
			continue
		}

		n := member.Node{ID: member.NodeID(id), Addr: addr}
		if !added {
			r.Voters = append(r.Voters, n)
		}
		if !removed {
			r.Next = append(r.Next, n)
		}
		r.Changing = r.Changing || added || removed
	}

	if !r.Changing {
		r.Next, r.Since = nil, 0
	}
	return r, errors.Join(errs...)
}

// Claim returns the row in its stored form.
func (r Row) Claim() Claim {
	c := Claim{Generation: r.Generation, Owner: r.Owner, Version: r.Version}
	// Parse depends on the order of these suffixes.
	if r.Lossy {
		c.Owner += isLossy
	}
	if r.Lock != "" {
		c.Owner += ofLock + r.Lock
	}
	if r.Changing && r.Since > 0 {
		c.Owner += ofChange + strconv.FormatUint(r.Since, 10)
	}
	if r.Lease > 0 {
		c.Owner += ofLease + r.Lease.String()
	}
	if r.ID != "" {
		c.Owner += ofCluster + r.ID
	}

	next := r.votersAfterChange()
	c.Voters = slices.Grow(c.Voters, len(next))
	for _, n := range r.Voters {
		if slices.Contains(next, n) {
			c.Voters = append(c.Voters, n.String())
		} else {
			c.Voters = append(c.Voters, "-"+n.String())
		}
	}
	for _, n := range next {
		if !slices.Contains(r.Voters, n) {
			c.Voters = append(c.Voters, "+"+n.String())
		}
	}

	slices.Sort(c.Voters)
	if r.Abdicated {
		c.Voters = append(c.Voters, abdicated)
	}
	return c
}

// Changed returns the row with a pending change from one voter set to another. Equal
// sets mean that no change is pending.
func (r Row) Changed(from, to []member.Node) Row {
	r.Voters, r.Next, r.Changing, r.Since = from, nil, !sameNodes(from, to), 0
	if r.Changing {
		r.Next = to
	}
	return r
}

// Settled returns the row without its pending change if that change has been committed. The
// store lags behind the raft log, so the caller passes its latest voter set, which must be
// committed, and that set's log index.
func (r Row) Settled(committed []member.Node, index uint64) Row {
	if r.Changing && r.Since > 0 && index > r.Since && sameNodes(committed, r.Next) {
		return r.Changed(committed, committed)
	}
	return r
}

// Same reports whether two rows have the same voters and the same pending change.
func (r Row) Same(o Row) bool {
	same := func(a, b []member.Node) bool { return isSubset(a, b) && isSubset(b, a) } // a stored row may name a voter twice
	return r.Abdicated == o.Abdicated && same(r.Voters, o.Voters) && same(r.votersAfterChange(), o.votersAfterChange())
}

// votersAfterChange returns the voters after the pending change, if there is one.
func (r Row) votersAfterChange() []member.Node {
	if r.Changing {
		return r.Next
	}
	return r.Voters
}

// SuccessorAt returns the row that a node writes to form the next generation with
// itself as the first voter. A retry must offer the same row.
func (r Row) SuccessorAt(self member.Node, now time.Time) Row {
	return Row{Generation: Next(r.Generation, now), Owner: self.String(), ID: cmp.Or(r.ID, string(self.ID)), Voters: []member.Node{self}, Lossy: r.Lossy}
}

// Next returns the number of the generation after last, which is the time in milliseconds or
// last+1, whichever is greater. Using the time prevents the reuse of numbers after the store is
// restored from a backup.
func Next(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(0, now.UnixMilli())))
}

// OwnedBy reports whether the row is an unfinished claim by self, for example because the
// store's reply was lost. No other node can use such a row.
func (r Row) OwnedBy(self member.Node) bool {
	return r.Owner == self.String() && !r.Changing && slices.Equal(r.Voters, []member.Node{self})
}

// Empty reports whether no voter is registered: the generation was shut down
// gracefully, or there has never been one.
func (r Row) Empty() bool { return len(r.Voters) == 0 && len(r.Next) == 0 }

// Registered returns all voters in the row, without duplicates.
func (r Row) Registered() []member.Node {
	out := slices.Clone(r.Voters)
	for _, n := range r.Next {
		if !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	return out
}

// Sets returns the voter sets that can form a quorum. There are two while a change is pending.
func (r Row) Sets() [][]member.Node {
	if r.Changing {
		return [][]member.Node{r.Voters, r.Next}
	}
	return [][]member.Node{r.Voters}
}

// Over reports whether every registered voter set has lost its quorum. out reports whether a
// voter is proved dead or has promised to leave. As long as those voters stay out, the
// generation cannot elect a leader, commit an entry or confirm a session.
func (r Row) Over(out func(member.NodeID) bool) bool {
	for _, set := range r.Sets() {
		left := 0
		for _, n := range set {
			if !out(n.ID) {
				left++
			}
		}
		if len(set) > 0 && left >= len(set)/2+1 {
			return false
		}
	}
	return true
}

// IDs returns the ids of nodes.
func IDs(nodes []member.Node) []member.NodeID {
	out := make([]member.NodeID, 0, len(nodes))
	for _, n := range nodes {
		out = append(out, n.ID)
	}
	return out
}

func sameNodes(a, b []member.Node) bool { return len(a) == len(b) && isSubset(a, b) }

// isSubset reports whether b has all nodes of a.
func isSubset(a, b []member.Node) bool {
	for _, n := range a {
		if !slices.Contains(b, n) {
			return false
		}
	}
	return true
}
