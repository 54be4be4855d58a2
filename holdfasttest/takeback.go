package holdfasttest

import (
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// TakeBack tests that a new release can be deployed and rolled back. Config.Entities holds
// the entity types of the old release, and next holds the types of the new release.
// TakeBack replaces one node at a time, in three phases:
//
//  1. It updates half of the nodes and rolls them back.
//  2. It updates all nodes and rolls them back.
//  3. It updates all nodes again.
//
// The callback "use" generates the test's traffic. At the start and after each replacement,
// TakeBack runs the callback once for every node. The callback should call entities through
// the given node (see [Cluster.Node]), using the methods of the release that the node runs:
// the new release if updated is true, and the old release otherwise.
//
// After each round of calls, TakeBack checks that both releases can load every stored
// entity. If a release cannot, the test fails and lists the names and versions of the
// unreadable events.
func (c *Cluster) TakeBack(next []sharding.Entity, use func(node int, updated bool)) {
	c.Helper()
	if err := checkEntities(next); err != nil || len(next) == 0 || use == nil {
		c.Fatalf("TakeBack needs the entity types of the next release, and a function that uses them: %v", err)
	}
	c.takingBack.Store(true)
	defer c.takingBack.Store(false)

	updated := make([]bool, len(c.rig.Places()))
	step := func() {
		for i, is := range updated {
			use(i, is)
		}
		c.checkLoads("the release of Config.Entities", c.cfg.Entities)
		c.checkLoads("the next release", next)
	}
	roll := func(nodes int, to bool) {
		entities := c.cfg.Entities
		if to {
			entities = next
		}
		for i := range nodes {
			c.Replace(i, entities...)
			updated[i] = to
			step()
		}
	}
	step()
	half := (len(updated) + 1) / 2
	roll(half, true)
	roll(half, false)
	roll(len(updated), true)
	roll(len(updated), false)
	roll(len(updated), true)
}

// checkLoads fails the test if a release cannot load the stored entities.
func (c *Cluster) checkLoads(release string, entities []sharding.Entity) {
	c.Helper()
	const shown = 3
	var refused []string
	for _, e := range entities {
		typ, ok := e.(persistence.Bindable)
		if !ok {
			continue
		}
		for id, err := range persistence.Unloadable(c.ctx, c.rig.Store, typ) {
			refused = append(refused, fmt.Sprintf("%s/%s: %v", e.Definition().Name, id, err))
		}
	}

	if more := len(refused) - shown; more > 0 {
		refused = append(refused[:shown], fmt.Sprintf("and %d more", more))
	}
	if len(refused) > 0 {
		c.Fatalf("%s refuses entities that the other one has stored:\n\t%s\nKeep what it reads for one more release, see persistence.WriteVersion", release, strings.Join(refused, "\n\t"))
	}
}
