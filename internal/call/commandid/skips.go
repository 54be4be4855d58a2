package commandid

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
)

// Store keeps records for the running command, for as long as its outcome would be kept. Its
// methods must work even if ctx is done.
type Store interface {
	// Load returns the record with the given ID. The record is empty if it has been erased.
	Load(ctx context.Context, id string) (record []byte, found bool, err error)
	// Save stores a new record.
	Save(ctx context.Context, id string, record []byte) error
	// HasRun reports whether the target has recorded an outcome for the command ID.
	HasRun(ctx context.Context, to Target, id string) (bool, error)
}

// skip states that the function continued after a command had failed. A skip without a failure
// revokes an earlier one, because the function has retried the command. A record is a JSON array of
// skips.
//
// With InDoubt it states only that a run has failed while the command may still have been running.
type skip struct {
	ID      string  `json:"id"`
	Request string  `json:"request"`
	Failure *Result `json:"failure,omitempty"`
	InDoubt bool    `json:"inDoubt,omitempty"`
}

// skips is the part of Commands that uses the Store.
type skips struct {
	store Store
	// loaded is set once the records of earlier runs have been read. records counts all records.
	loaded  bool
	records int
	// earlier holds the skips of earlier runs that this run has not reached yet.
	earlier []skip
	// inDoubt holds the IDs of commands that an earlier run may have executed.
	inDoubt []string
	aborted error
}

// Open sets the store for skipped commands. Without one, a later run sends them again.
func (c *Commands) Open(store Store) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store = store
}

// Close stops using the store. It must be called when the function has returned. failed indicates
// that the function has returned an error. If Close returns an error, the run was aborted and the
// function's result must be discarded.
func (c *Commands) Close(ctx context.Context, failed bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var changes []skip
	for _, f := range c.failures {
		if (failed || c.aborted != nil) && f.Outcome == Unknown && !f.saved && !f.Replayed && !slices.Contains(c.inDoubt, f.id) {
			changes = append(changes, skip{ID: f.id, InDoubt: true})
		}
	}
	_ = c.save(ctx, changes) // the command fails in any case
	c.store = nil
	return c.aborted
}

// save stores a record, unless there are no changes.
func (c *Commands) save(ctx context.Context, changes []skip) error {
	if len(changes) == 0 || !c.loaded {
		return nil
	}
	record, err := json.Marshal(changes)
	if err != nil {
		return err
	}
	if err := c.store.Save(ctx, c.nextRecordID(), record); err != nil {
		return err
	}
	c.records++
	return nil
}

func (c *Commands) hasStore() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.store != nil
}

func (c *Commands) nextRecordID() string { return c.derive(fmt.Sprintf("skipped %d", c.records+1)) }

// loadSkips reads the records of earlier runs, once.
func (c *Commands) loadSkips(ctx context.Context) error {
	for c.store != nil && !c.loaded && c.aborted == nil {
		record, found, err := c.store.Load(ctx, c.nextRecordID())
		var changes []skip
		if err == nil && len(record) > 0 {
			err = json.Unmarshal(record, &changes)
		}
		switch {
		case err != nil:
			c.aborted = fmt.Errorf("reading the commands that an earlier run skipped: %w", err)
		case !found:
			c.loaded = true
		default:
			c.records++
		}
		for _, change := range changes {
			if change.InDoubt {
				c.inDoubt = append(c.inDoubt, change.ID)
				continue
			}
			c.earlier = slices.DeleteFunc(c.earlier, func(s skip) bool { return s.ID == change.ID && s.Request == change.Request })
			if change.Failure != nil {
				c.earlier = append(c.earlier, change)
			}
		}
	}
	return c.aborted
}

// saveSkips saves the failures that the function has seen before it sends another command. retried
// is the previous failure of that command, or nil for a first attempt.
//
// A retry skips only commands that have been skipped before. The others failed after its first
// attempt had started, so it cannot be a reaction to them.
func (c *Commands) saveSkips(ctx context.Context, retried *failure) error {
	if c.store == nil || c.aborted != nil {
		return c.aborted
	}
	var changes []skip
	for key, f := range c.failures {
		switch {
		case f == retried && f.saved:
			f.saved = false
			changes = append(changes, skip{ID: f.id, Request: key.request})
		case f != retried && !f.saved && !f.Replayed && (retried == nil || f.wasSaved):
			f.saved, f.wasSaved = true, true
			changes = append(changes, skip{ID: f.id, Request: key.request, Failure: &f.Result})
		}
	}
	if err := c.save(ctx, changes); err != nil {
		c.aborted = fmt.Errorf("recording that the function continues after a failed command: %w", err)
	}
	return c.aborted
}

// replay returns the failure of a command that an earlier run skipped. A request that has changed
// since, for example because it contains the time, is matched by its ID alone.
func (c *Commands) replay(id string, key func() command) (Result, bool) {
	i := slices.IndexFunc(c.earlier, func(s skip) bool { return s.ID == id && s.Request == key().request })
	if i < 0 {
		i = slices.IndexFunc(c.earlier, func(s skip) bool { return s.ID == id })
	}
	if i < 0 {
		return Result{}, false
	}
	result := *c.earlier[i].Failure
	result.Replayed = true
	c.earlier = slices.Delete(c.earlier, i, i+1)
	return result, true
}

// confirmNotRun aborts the run if a command that has just failed may have been executed by an
// earlier run.
func (c *Commands) confirmNotRun(ctx context.Context, to Target, id string) {
	if c.store == nil || c.aborted != nil {
		return
	}
	if slices.Contains(c.inDoubt, id) {
		c.aborted = fmt.Errorf("an earlier run may have executed %s on %s/%s, which is currently unavailable", to.Method, to.Type, to.ID)
		return
	}
	switch ran, err := c.store.HasRun(ctx, to, id); {
	case err != nil:
		c.aborted = fmt.Errorf("checking whether an earlier run executed %s on %s/%s: %w", to.Method, to.Type, to.ID, err)
	case ran:
		c.aborted = fmt.Errorf("an earlier run executed %s on %s/%s, and its reply is currently unavailable", to.Method, to.Type, to.ID)
	}
}
