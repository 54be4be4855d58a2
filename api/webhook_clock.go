package api

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/input/constraints"
)

// The ID of a signed function's command includes its request, because a redelivery may skip the finished items of a
// message or send them in another order. A request that contains the current time would thus get a new ID in each
// delivery. For such a request, the request log remembers the first ID.

// timedCommand is the record of a command whose request has contained the current time.
type timedCommand struct {
	ID string `json:"id"`
	// Times has a digest of each value in the request that may be a time.
	Times []string `json:"times"`
}

// timedRequest separates the values of a request that may be times from the rest.
type timedRequest struct {
	// shape is the digest of the rest.
	shape string
	times []string
	// current reports for each of the times whether it lies within the current run.
	current []bool
}

// repeats reports whether the request differs from an earlier one of the same shape only in the current time.
func (t timedRequest) repeats(earlier timedCommand) bool {
	for i, value := range t.times {
		if !t.current[i] && (i >= len(earlier.Times) || value != earlier.Times[i]) {
			return false
		}
	}
	return true
}

// splitTimes examines the requests of a command. started is the start of the run.
func splitTimes(cmd command, started time.Time) (t timedRequest) {
	from, until := started.Truncate(time.Second), time.Now()
	var blank func(v any) any
	blank = func(v any) any {
		switch v := v.(type) {
		case []any:
			for i := range v {
				v[i] = blank(v[i])
			}
		case map[string]any:
			for _, name := range slices.Sorted(maps.Keys(v)) {
				v[name] = blank(v[name])
			}
		}

		at, ok := timeOf(v)
		if !ok {
			return v
		}
		t.times = append(t.times, shortDigest(at.UTC().Format(time.RFC3339Nano)))
		t.current = append(t.current, !at.Before(from) && !at.After(until))
		return "time"
	}

	for _, p := range cmd.parts {
		text, err := json.Marshal(p.request)
		if err != nil {
			return timedRequest{}
		}
		v, _ := constraints.ParseJSON(text)
		text, _ = json.Marshal(blank(v)) //nolint:errchkjson // it was decoded from JSON
		t.shape = digest(t.shape, p.String(), string(text))
	}
	return t
}

// timeOf interprets a JSON value as a timestamp, or as a Unix time in seconds or one of its usual fractions.
func timeOf(v any) (time.Time, bool) {
	switch v := v.(type) {
	case string:
		at, err := time.Parse(time.RFC3339, v)
		return at, err == nil
	case json.Number:
		switch n, err := v.Int64(); {
		case err != nil || n < 1e8:
		case n < 1e11:
			return time.Unix(n, 0), true
		case n < 1e14:
			return time.UnixMilli(n), true
		case n < 1e17:
			return time.UnixMicro(n), true
		default:
			return time.Unix(0, n), true
		}
	}
	return time.Time{}, false
}

// timedSlot identifies the nth command of a message that has a shape.
type timedSlot struct {
	shape string
	n     int
}

// sendForMessage sends a command of a signed function. id is derived from its request.
func (c *commands) sendForMessage(ctx context.Context, cmd command, id string, deliver deliverFunc) error {
	request := splitTimes(cmd, c.started)
	if c.attempt == nil || !slices.Contains(request.current, true) {
		return c.sendWithAliases(ctx, cmd, id, deliver)
	}

	for slot := (timedSlot{request.shape, 1}); ; slot.n++ {
		if _, taken := c.timed.LoadOrStore(slot, true); taken {
			continue
		}
		name := c.key.name("timed", c.key.text, c.key.owner, slot.shape, slot.n)
		first, err := requestlog.Put(ctx, c.key.log, name, timedCommand{id, request.times})
		if err == nil && !request.repeats(first) {
			c.timed.Delete(slot)
			continue
		}

		if err == nil {
			err = c.sendWithAliases(ctx, cmd, first.ID, func(id string, aliases once.Aliases) error {
				return deliver(id, aliases.WithAnyRequest())
			})
		}
		if err != nil { // the function may try again
			c.timed.Delete(slot)
		}
		if first.ID != id && c.attempt.number > 1 { // the invocation looks for an earlier run only under id
			return hasRun(err)
		}
		return err
	}
}
