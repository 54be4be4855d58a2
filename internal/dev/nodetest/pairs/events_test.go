//go:build pairs

package pairs

import "time"

// outage is the duration of a failover of the database.
const outage = 30 * time.Second

// An event is something that happens to a healthy deployment.
type event struct {
	name string
	// spares is the number of additional addresses that the event needs in a cluster of n nodes.
	spares func(n int) int
	// run injects the event, and returns when it has finished.
	run func(p *platform)
}

func none(int) int    { return 0 }
func one(int) int     { return 1 }
func two(int) int     { return 2 }
func all(n int) int   { return n }
func half(n int) int  { return (n + 1) / 2 }
func third(n int) int { return (n + 2) / 3 }

// nothing is the second event of the cells that measure a single event.
var nothing = event{"nothing", none, func(*platform) {}}

var events = []event{
	// Deployments and scaling.
	{"roll", one, func(p *platform) { p.deploy(p.newVersion(), 1); p.awaitSettled() }},
	{"roll-stop-first", one, func(p *platform) { p.deploy(p.newVersion(), 0); p.awaitSettled() }},
	{"update-200", all, func(p *platform) { p.deploy(p.newVersion(), p.size()); p.awaitSettled() }},
	{"rollback", half, func(p *platform) {
		previous := p.deploy(p.newVersion(), half(p.size()))
		time.Sleep(8 * time.Second) // the first old tasks are stopping
		p.deploy(previous, half(p.size()))
		p.awaitSettled()
	}},
	{"bad-release", all, func(p *platform) {
		bad := p.newVersion()
		previous := p.deploy(bad, p.size())
		time.Sleep(4 * time.Second) // the new tasks have joined, but have not passed their health checks
		p.crash(p.find(func(t *task) bool { return t.version == bad })...)
		p.deploy(previous, p.size())
	}},
	{"scale-out", two, func(p *platform) { p.scale(p.size() + 2); p.awaitSettled() }},
	{"scale-in", none, func(p *platform) { p.scale(half(p.size())); p.awaitSettled() }},
	{"spot-two", two, func(p *platform) { p.reclaim(first(2, p.pick(isRunning))...) }},

	// Processes and hosts.
	{"crash-follower", none, func(p *platform) { p.crash(p.follower()...) }},
	{"crash-leader", none, func(p *platform) { p.crash(p.leader()...) }},
	{"host-lost", one, func(p *platform) { p.vanish(p.victim()...) }},
	{"zone-lost", func(n int) int { return 2 * third(n) }, func(p *platform) { p.loseZone() }},
	{"pause", none, func(p *platform) { p.pause(10*time.Second, p.victim()...) }},

	// The network. In blip-peers, the nodes still reach the store.
	{"blip", none, func(p *platform) { p.blip(4*time.Second, true) }},
	{"blip-peers", none, func(p *platform) { p.blip(4*time.Second, false) }},
	{"blip-one", none, func(p *platform) { p.pause(4*time.Second, p.victim()...) }},

	// Other services.
	{"store-down", none, func(p *platform) { p.breakStore(&p.storeDown, outage) }},
	{"store-hangs", none, func(p *platform) { p.breakStore(&p.storeHangs, outage) }},
	{"store-slow", none, func(p *platform) { p.slowStore(30 * time.Second) }},
	{"discovery-down", none, func(p *platform) { p.breakDiscovery(45 * time.Second) }},
}

func first(n int, tasks []*task) []*task { return tasks[:min(n, len(tasks))] }
