package main

import "time"

// outages is how often rows are measured that take a minute.
const outages = 2

// row is a line of the table.
type row struct {
	// name is short, for the command line.
	name, what string
	// target is what the median must keep, 0 for none; worst is what every value must
	// keep.
	target, worst time.Duration
	// times is how often the row is measured at most, 0 for as often as asked for.
	times int
	// exact rows are not allowed more on a busy machine: a promise, not a speed.
	exact bool
}

// recoveryRows returns the rows of the table in docs/reference/measurements.md, with their targets.
func recoveryRows() []row {
	const ms, s = time.Millisecond, time.Second
	return []row{
		{name: "kill", what: "kill -9 of a member: all its shards served", target: 300 * ms, worst: 1500 * ms},
		{name: "kill-leader", what: "kill -9 of the leader: all its shards served", target: 500 * ms, worst: 4 * s},
		{name: "cut", what: "a host vanishes, or a zone is cut off: all their shards served", target: 3300 * ms, worst: 4500 * ms},
		{name: "cut-fast", what: "the same, profile fast", target: 1800 * ms, worst: 2400 * ms},
		{name: "refuse", what: "those cut off refuse all commands", worst: 3 * s, exact: true},
		{name: "refuse-fast", what: "the same, profile fast", worst: 1500 * ms, exact: true},
		{name: "move", what: "a shard moves: longest wait of a command to it", target: 20 * ms, worst: 100 * ms},
		{name: "leave", what: "a node leaves, 200 shards move at once: the same", worst: 100 * ms},
		{name: "join", what: "a node joins, shards move 50 at a time: the same", worst: 100 * ms},
		{name: "voters", what: "every voter replaced, one by one: longest gap in commits", worst: 150 * ms},
		{name: "rolling", what: "rolling update of every node: added latency, p99.9", worst: 250 * ms},
		{name: "trio", what: "3 nodes, one killed: all its shards served", target: 200 * ms, worst: 1500 * ms},
		{name: "pair", what: "2 nodes, one killed: all its shards served", target: 4 * s, worst: 4 * s},
		{name: "pair-cut", what: "2 nodes, one host vanishes: all its shards served", target: 4 * s, worst: 4 * s},
		{name: "survivor", what: "kill -9 of all nodes but one: all their shards served", target: 5 * s, worst: 5 * s},
		{name: "pause", what: "all nodes are paused for 16 s: the same processes serve all shards", worst: 5 * s, times: outages},
		{name: "restart", what: "all hosts vanish, other nodes start: they serve all shards", worst: 75 * s, times: outages},
	}
}

// onTheWay is what the answer to an exact row may need to arrive, or more on a slow
// machine.
const onTheWay = 100 * time.Millisecond

// limit is what a value may be before the program fails. atRest is what it takes on
// this machine, now, to ask all shards of a node at once: a slow machine has longer.
func (r row) limit(factor float64, atRest time.Duration) time.Duration {
	if r.exact {
		return r.worst + max(onTheWay, atRest)
	}
	return time.Duration(float64(r.worst+atRest) * factor)
}

// repetitions returns how often the row is measured when that many are asked for.
func (r row) repetitions(wanted int) int {
	if r.times > 0 {
		return min(r.times, wanted)
	}
	return wanted
}
