package once

import (
	"context"
	"fmt"
	"slices"
)

// earlier is an index of the intents of earlier runs.
type earlier struct {
	// intents are in the order in which they were stored, and include revoked ones. standing has the indexes of
	// the others by ID, and byEntity all indexes for each Target.entityHash.
	intents  []entry
	standing map[string]int
	byEntity map[string][]int
	// byRecord has the indexes of the intents inside each Record and its nested Records.
	byRecord map[string][]int
	// positions has the index of the first intent after each checkpoint.
	positions map[string]int
	// ran and lastChanges cache what the receivers' stores have reported.
	ran         map[string]bool
	lastChanges map[string]int
}

func (x *journal) indexIntent(intent entry) {
	i := len(x.intents)
	if intent.To != nil && Conditional(intent.ID) {
		place := placeOf(*intent.To, intent.Record)
		x.unmatched = withEntry(x.unmatched, place, append(x.unmatched[place], i))
	}
	x.intents, x.standing = append(x.intents, intent), withEntry(x.standing, intent.ID, i)
	for _, entity := range intent.entities() {
		x.byEntity = withEntry(x.byEntity, entity, append(x.byEntity[entity], i))
	}
	for n := recordIDLength; n <= len(intent.Record); n += recordIDLength {
		id := intent.Record[:n]
		x.byRecord = withEntry(x.byRecord, id, append(x.byRecord[id], i))
	}
	for _, at := range intent.At {
		if _, known := x.positions[at]; !known {
			x.positions = withEntry(x.positions, at, i)
		}
	}
}

// hasIntent reports whether an earlier run has an intent with the ID.
func (x *earlier) hasIntent(id string) bool {
	_, ok := x.standing[id]
	return ok
}

// HasEarlierIntents reports whether an earlier run may have sent a command. The result is valid once this run has stored
// its first intent.
func (v *Invocation) HasEarlierIntents() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.standing) > 0
}

// isStanding reports whether the intent with an index has not been revoked.
func (x *earlier) isStanding(i int) bool {
	latest, ok := x.standing[x.intents[i].ID]
	return ok && latest == i
}

// entities returns the entities that the command of an intent may change.
func (e entry) entities() []string {
	if e.Entities == nil && e.To != nil {
		return []string{e.To.entityHash()}
	}
	return e.Entities
}

// lookUp asks the receiver's store for a command that this run has not sent, and caches the result.
func (v *Invocation) lookUp(ctx context.Context, to Target, id string) (ran bool, err error) {
	ran, known := v.ran[id]
	if !known && v.env.Store != nil {
		if ran, err = v.env.Store.HasRun(ctx, to, id); err == nil {
			v.ran = withEntry(v.ran, id, ran)
		}
	}
	return ran, err
}

// ranEarlier is like lookUp, but aborts the run and returns true after an error.
func (v *Invocation) ranEarlier(ctx context.Context, to Target, id string) bool {
	ran, err := v.lookUp(ctx, to, id)
	v.abortLookUp(to, err)
	return ran || err != nil
}

// hasRun is like ranEarlier, without the cache.
func (v *Invocation) hasRun(ctx context.Context, to Target, id string) bool {
	if v.env.Store == nil {
		return false
	}
	ran, err := v.env.Store.HasRun(ctx, to, id)
	v.abortLookUp(to, err)
	return ran || err != nil
}

func (v *Invocation) abortLookUp(to Target, err error) {
	if err != nil {
		v.abort(true, fmt.Errorf("checking whether an earlier run executed %v: %w", to, err))
	}
}

// tookEffect reports whether the command of a standing intent may have changed its receiver. A Tell may still
// be waiting in a mailbox.
func (v *Invocation) tookEffect(ctx context.Context, intent entry) (bool, error) {
	if intent.To == nil || intent.Tell || !Conditional(intent.ID) {
		return true, nil
	}
	return v.lookUp(ctx, *intent.To, intent.ID)
}

// lastChange returns the index of the last intent that may have changed an entity, or -1.
func (v *Invocation) lastChange(ctx context.Context, entity string) (int, error) {
	if last, known := v.lastChanges[entity]; known {
		return last, nil
	}
	last := -1
	for _, i := range slices.Backward(v.byEntity[entity]) {
		if !v.isStanding(i) {
			continue
		}
		if ran, err := v.tookEffect(ctx, v.intents[i]); err != nil {
			return -1, err
		} else if ran {
			last = i
			break
		}
	}

	if v.loaded && len(v.byEntity[entity]) > 0 {
		v.lastChanges = withEntry(v.lastChanges, entity, last)
	}
	return last, nil
}

// staysUnchanged reports whether a command must be sent with its [UnchangedID]. An Update that has changed
// nothing normally runs again, because the function may be polling. If the function has changed the entity
// afterwards, the Update could now reverse that change, as a reset would.
func (v *Invocation) staysUnchanged(ctx context.Context, c *command) bool {
	i, intended := v.standing[c.id]

	// The command stays unchanged if a later intent has changed one of its entities, and the receiver has recorded the
	// command only under its UnchangedID.
	return intended && c.isConditional() && slices.ContainsFunc(v.intents[i].entities(), func(entity string) bool {
		if all := v.byEntity[entity]; all[len(all)-1] == i {
			return false
		}
		last, err := v.lastChange(ctx, entity)
		v.abortLookUp(c.To, err)
		return last > i
	}) && !v.ranEarlier(ctx, c.To, c.id) && v.ranEarlier(ctx, c.To, UnchangedID(c.id))
}
