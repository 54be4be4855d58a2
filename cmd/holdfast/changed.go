package main

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/cli"
	"github.com/holdfast-go/holdfast/internal/record/period"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// periodFlags restrict a listing to the entities that have changed in a period.
type periodFlags struct {
	Since time.Time `placeholder:"TIME" help:"List the entities with an event at or after this time. A duration such as 7d means that long ago."`
	Until time.Time `placeholder:"TIME" help:"List the entities with an event at or before this time."`
}

func (f periodFlags) isSet() bool { return !period.Period(f).IsZero() }

func (f periodFlags) check() error {
	if !f.Until.IsZero() && f.Until.Before(f.Since) {
		return usagef("--until must not be before --since")
	}
	return nil
}

func (f periodFlags) addTo(query url.Values) {
	for name, t := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !t.IsZero() {
			query.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
}

// noteUncertain uses standard error, so that a repair loop does not change an entity that may be correct.
func noteUncertain(e *environment, entityType, id string) error {
	_, err := fmt.Fprintf(e.stderr, "%s %s may have changed too: its events from that period are deleted or damaged\n", entityType, quoteIfNeeded(id))
	return err
}

// changedEntity is one result of 'journal inspect' with a period.
type changedEntity struct {
	Type      string `json:"type"`
	ID        string `json:"id"`
	Uncertain bool   `json:"uncertain,omitempty"`
}

// listChanged prints the entities of a store that have changed in the period.
func (c *inspectCmd) listChanged(e *environment, s open.Store) error {
	var streams, found int
	for page := (journal.StreamPage{More: true}); page.More; {
		var err error
		page, err = s.ListStreams(e.ctx, page.Next, 0)
		if err != nil {
			return err
		}

		page.Streams = slices.DeleteFunc(page.Streams, func(st journal.Stream) bool { return c.Type != "" && st.Type != c.Type })
		streams += len(page.Streams)
		results, err := period.Period(c.Period).CheckMany(e.ctx, s, page.Streams)
		if err != nil {
			return err
		}

		for _, st := range page.Streams {
			result, known := results[st]
			if !known {
				result, err = changedIn(e, s, st, period.Period(c.Period))
			}
			if err == nil && result != period.Unchanged {
				found++
				err = c.printChanged(e, changedEntity{st.Type, st.ID, result == period.Uncertain})
			}
			if err != nil {
				return err
			}
		}
	}

	if found > 0 {
		return nil
	}
	_, err := fmt.Fprintf(e.stderr, "No entities found among %s.\n", cli.Count(streams, "stream"))
	return err
}

// changedIn is like p.Check, but omits erased entities, which have neither events nor a state.
func changedIn(e *environment, s open.Store, st journal.Stream, p period.Period) (period.Result, error) {
	result, err := p.Check(e.ctx, s, st.Type, st.ID)
	if err == nil && result == period.Uncertain {
		h, unreadable := readHistory(e, s, historyQuery{typ: st.Type, id: st.ID, limit: 1})
		if unreadable == nil && len(h.Events) == 0 && h.Snapshot == nil {
			result = period.Unchanged
		}
	}
	return result, err
}

func (c *inspectCmd) printChanged(e *environment, found changedEntity) error {
	line := oneLine.Replace(found.ID)
	switch {
	case c.JSON:
		return writeJSON(e.stdout, found)
	case found.Uncertain:
		return noteUncertain(e, found.Type, found.ID)
	case c.Type == "":
		line = found.Type + " " + line
	}
	_, err := fmt.Fprintln(e.stdout, line)
	return err
}
