package serial

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Outcome is the result of a transaction, as far as its caller knows.
type Outcome uint8

// Outcomes.
const (
	Unknown Outcome = iota
	Committed
	// Aborted means that the transaction was rejected or has not run.
	Aborted
)

// Transaction is a transaction as its caller has seen it.
type Transaction struct {
	ID string
	// Began and Ended are readings of a counter that all callers share.
	Began, Ended uint64
	Outcome      Outcome
	// Writes are the accounts to which the transaction adds one event each.
	Writes []string
	// Saw has, for each account of a committed transaction, its number of events after the transaction.
	Saw map[string]int
}

// Check returns the violations in a history. journal has the transaction ID of each event, by account.
func Check(journal map[string][]string, history []Transaction) []string {
	var found []string
	g, stored := graph{}, map[string][]string{}
	for _, account := range slices.Sorted(maps.Keys(journal)) {
		for i, id := range journal[account] {
			stored[id] = append(stored[id], account)
			if i > 0 {
				g.add(journal[account][i-1], id)
			}
		}
	}

	for _, t := range history {
		whole := slices.Equal(stored[t.ID], slices.Sorted(slices.Values(t.Writes)))
		switch {
		case t.Outcome == Aborted && len(stored[t.ID]) > 0:
			found = append(found, fmt.Sprintf("%s was aborted, but has events in %v", t.ID, stored[t.ID]))
		case !whole && (t.Outcome == Committed || len(stored[t.ID]) > 0):
			found = append(found, fmt.Sprintf("%s writes to %v, but has events in %v", t.ID, t.Writes, stored[t.ID]))
		case t.Outcome == Committed:
			found = append(found, g.addReads(journal, t)...)
		}
	}

	g.addRealTime(history)
	if cycle := g.findCycle(); cycle != nil {
		cycle = slices.DeleteFunc(cycle, func(node string) bool { return strings.HasPrefix(node, instant) })
		found = append(found, "no serial order exists for "+strings.Join(cycle, ", "))
	}
	return found
}

// graph maps a transaction to the transactions that must follow it.
type graph map[string][]string

func (g graph) add(from, to string) {
	if from != to {
		g[from] = append(g[from], to)
	}
}

// addReads places t after the last event that it has seen of each account, and before the next one.
func (g graph) addReads(journal map[string][]string, t Transaction) (found []string) {
	for account, n := range t.Saw {
		events := journal[account]
		if n > len(events) || (slices.Contains(t.Writes, account) && (n == 0 || events[n-1] != t.ID)) {
			found = append(found, fmt.Sprintf("%s saw %s at event %d, which contradicts the journal", t.ID, account, n))
			continue
		}
		if n > 0 {
			g.add(events[n-1], t.ID)
		}
		if n < len(events) {
			g.add(t.ID, events[n])
		}
	}
	return found
}

// instant starts the names of the nodes that represent points in time.
const instant = "@"

// addRealTime orders transactions that do not overlap. A chain of instants keeps the number of edges linear.
func (g graph) addRealTime(history []Transaction) {
	var times []uint64
	at := func(time uint64) string { return fmt.Sprint(instant, time) }
	for _, t := range history {
		g.add(at(t.Began), t.ID)
		times = append(times, t.Began)
		if t.Outcome == Committed {
			g.add(t.ID, at(t.Ended))
			times = append(times, t.Ended)
		}
	}
	slices.Sort(times)
	for i := 1; i < len(times); i++ {
		g.add(at(times[i-1]), at(times[i]))
	}
}

// findCycle returns the nodes of a cycle, or nil if there is none.
func (g graph) findCycle() []string {
	const finished = -1
	depth := map[string]int{} // the position in path, from 1
	var path []string
	var visit func(node string) []string
	visit = func(node string) []string {
		if d := depth[node]; d == finished {
			return nil
		} else if d > 0 {
			return path[d-1:]
		}
		path = append(path, node)
		depth[node] = len(path)
		for _, next := range g[node] {
			if cycle := visit(next); cycle != nil {
				return cycle
			}
		}
		path, depth[node] = path[:len(path)-1], finished
		return nil
	}
	for _, node := range slices.Sorted(maps.Keys(g)) {
		if cycle := visit(node); cycle != nil {
			return cycle
		}
	}
	return nil
}
