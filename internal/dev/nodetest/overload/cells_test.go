//go:build overload

package overload_test

import "time"

const firstSeed = 1

// cells returns a part of the full product, in which each kind of store meets each kind of work.
func cells() (floods, healthy []cell) {
	const s = time.Second
	fast, slow, batch, table := pool(2, 20*ms), pool(30, 300*ms), batching(100, 5*ms), throttling("table", 100, 10*ms)
	floods = []cell{
		{store: fast, work: commands, nodes: 1, load: 1.5, timeout: 2 * s},
		{store: fast, work: cold, nodes: 3, load: 3, timeout: 10 * s},
		{store: fast, work: reminders, nodes: 1, load: 3, timeout: 2 * s},
		{store: fast, work: transactions, nodes: 3, load: 10, timeout: 3 * s},
		{store: fast, work: workflows, nodes: 3, load: 3, timeout: 3 * s},
		{store: fast, work: nested, nodes: 1, load: 3, timeout: 3 * s},
		{store: slow, work: commands, nodes: 3, load: 1.5, timeout: 3 * s},
		{store: slow, work: cold, nodes: 1, load: 3, timeout: 3 * s},
		{store: slow, work: reminders, nodes: 1, load: 10, timeout: 4 * s},
		{store: slow, work: reminders, nodes: 3, load: 3, timeout: 10 * s},
		{store: slow, work: transactions, nodes: 3, load: 1.5, timeout: 10 * s},
		{store: slow, work: workflows, nodes: 1, load: 3, timeout: 10 * s},
		{store: batch, work: commands, nodes: 3, load: 3, timeout: 2 * s},
		{store: batch, work: cold, nodes: 3, load: 1.5, timeout: 10 * s},
		{store: batch, work: reminders, nodes: 3, load: 10, timeout: 3 * s},
		{store: batch, work: transactions, nodes: 1, load: 3, timeout: 10 * s},
		{store: batch, work: workflows, nodes: 1, load: 10, timeout: 3 * s},
		{store: table, work: commands, nodes: 1, load: 3, timeout: 2 * s},
		{store: table, work: cold, nodes: 3, load: 3, timeout: 10 * s},
		{store: table, work: reminders, nodes: 1, load: 1.5, timeout: 3 * s},
		{store: table, work: transactions, nodes: 1, load: 10, timeout: 3 * s},
		{store: table, work: workflows, nodes: 3, load: 1.5, timeout: 10 * s},
		{store: throttling("type", 20, 10*ms), work: commands, nodes: 1, load: 10, timeout: 3 * s},
		{store: throttling("partition", 10, 10*ms), work: commands, nodes: 1, load: 3, timeout: 3 * s, quiet: 6},
		{store: degraded(60, 10*ms, 600*ms), work: cold, nodes: 3, load: 1.5, timeout: 10 * s},
		{store: batching(500, 5*ms), work: cold, nodes: 3, load: 1.5, timeout: 2 * s},
		{store: degraded(64, 100*ms, 320*ms), work: cold, nodes: 1, load: 1.5, timeout: 3 * s},
	}
	healthy = []cell{
		{store: fast, work: cold, nodes: 3, load: 0.7, timeout: 10 * s, burst: 100},
		{store: slow, work: reminders, nodes: 1, load: 0.7, timeout: 4 * s},
		{store: batch, work: transactions, nodes: 3, load: 0.7, timeout: 10 * s, burst: 60},
		{store: batch, work: workflows, nodes: 1, load: 0.7, timeout: 10 * s, burst: 30},
		{store: table, work: commands, nodes: 1, load: 0.7, timeout: 10 * s, burst: 80},
		{store: unlimited(100, 700*ms, 0), work: cold, nodes: 1, load: 0.7, timeout: 3 * s, burst: 900},
		{store: unlimited(400, 1000*ms, 30*s), work: cold, nodes: 1, load: 0.7, timeout: 4 * s},
		{store: unlimited(200, 800*ms, ms), work: transactions, nodes: 3, load: 0.7, timeout: 6 * s, burst: 200},
		{store: unlimited(500, 300*ms, 0), work: reminders, nodes: 1, load: 0.7, timeout: 4 * s},
		{store: uneven(64, 10*ms, 0.2, 1500*ms), work: commands, nodes: 1, load: 0.6, timeout: 4 * s, seconds: 60},
		{store: fast, work: commands, nodes: 1, load: 0.6, timeout: 500 * ms, seconds: 60},
	}
	return floods, healthy
}

// listBystanderCells returns floods alongside which the other type has bursts that fit into its share of the store.
func listBystanderCells() []cell {
	const s = time.Second
	fast, slow := pool(2, 20*ms), pool(30, 300*ms)
	return []cell{
		{store: fast, work: commands, nodes: 1, load: 2, timeout: 3 * s, otherBurst: 90},
		{store: fast, work: cold, nodes: 1, load: 3, timeout: 2 * s, otherBurst: 125},
		{store: fast, work: nested, nodes: 3, load: 2, timeout: 3 * s, otherBurst: 60, otherNested: true},
		{store: slow, work: cold, nodes: 3, load: 2, timeout: 3 * s, otherBurst: 40},
		{store: slow, work: commands, nodes: 1, load: 2, timeout: 3 * s, otherBurst: 80, otherNested: true},
	}
}

// listShortAndUnevenCells returns floods with timeouts below a second, or on stores with uneven latency.
func listShortAndUnevenCells() []cell {
	const s = time.Second
	fast := pool(2, 20*ms)
	return []cell{
		{store: fast, work: commands, nodes: 1, load: 2, timeout: 250 * ms, seconds: 60},
		{store: fast, work: cold, nodes: 1, load: 2, timeout: 500 * ms, seconds: 60},
		{store: pool(4, 20*ms), work: commands, nodes: 3, load: 2, timeout: 250 * ms, seconds: 60},
		{store: batching(100, 5*ms), work: cold, nodes: 3, load: 3, timeout: 800 * ms, seconds: 60},
		{store: uneven(14, 10*ms, 0.05, 2500*ms), work: commands, nodes: 1, load: 3, timeout: 4 * s, otherTimeout: 4 * s, seconds: 90},
		{store: uneven(32, 10*ms, 0.2, 1500*ms), work: cold, nodes: 3, load: 2, timeout: 6 * s, seconds: 90},
	}
}
