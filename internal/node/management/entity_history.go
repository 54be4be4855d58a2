package management

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// maxRecordPages limits the pages of command records that are read for one page of events.
	maxRecordPages = 10
	// maxRejections limits the rejections in a page, and maxRejectionText the bytes of each.
	maxRejections, maxRejectionText = 200, 4 << 10
)

// History implements httpapi.Entities.
func (e entities) History(ctx context.Context, q httpapi.EntityQuery) (httpapi.EntityHistory, error) {
	t, err := e.beginRead(q.Type)
	if err != nil {
		return httpapi.EntityHistory{}, err
	}
	defer e.endRead()
	if t.stored == nil {
		return httpapi.EntityHistory{}, problem(http.StatusConflict, "not-stored",
			"entities of type %q exist only in memory and have no history", q.Type)
	}

	// An entity whose commands were all rejected does not exist, but those rejections are its history.
	missing := t.mustExist(ctx, q.ID)
	if p, ok := errors.AsType[*httpapi.Problem](missing); ok && p.Code != "entity-unknown" {
		return httpapi.EntityHistory{}, missing
	}

	r := &historyReader{typ: t, store: e.cfg.Journal, stream: record.ForReading(t.def.Name, q.ID), query: q}
	if err := r.read(ctx); err != nil {
		return httpapi.EntityHistory{}, storeProblem(err)
	}
	if missing != nil && !r.hasRejected {
		return httpapi.EntityHistory{}, missing
	}
	return r.page, nil
}

// historyReader assembles one page of a history.
type historyReader struct {
	typ    entityType
	store  journal.Journal
	stream journal.Stream
	query  httpapi.EntityQuery

	page httpapi.EntityHistory
	// hasRejected is set if a rejection was found, even outside of the requested period.
	hasRejected bool
}

func (r *historyReader) read(ctx context.Context) (err error) {
	q := r.query
	r.page = httpapi.EntityHistory{Events: []httpapi.EntityEvent{}, Rejections: []httpapi.EntityRejection{}}
	if store, ok := journal.As[interface{ Retention() time.Duration }](r.store); ok {
		r.page.RetentionMs = store.Retention().Milliseconds()
	}

	// The period has the events after start, up to and including end.
	var start uint64
	if !q.Since.IsZero() {
		if start, err = r.lastEvent(ctx, func(t time.Time) bool { return t.Before(q.Since) }); err != nil {
			return err
		}
	}
	end, err := r.lastEvent(ctx, func(t time.Time) bool { return q.Until.IsZero() || !t.After(q.Until) })
	if err != nil {
		return err
	}

	after := max(start, q.After)
	if q.Newest {
		after = max(after, end-min(end, uint64(q.Limit)))
	}
	after, last, err := r.readEvents(ctx, after, end)
	if err != nil {
		return err
	}
	r.page.More, r.page.Earlier = last < end, after > max(start, r.page.Deleted)

	// A record has the number of the event that precedes it, so it belongs to that event's page.
	first := after + 1
	if after == start {
		first = start
	}
	if err := r.readRecords(ctx, first, last); err != nil || !q.State {
		return err
	}
	return r.readState(ctx)
}

// lastEvent returns the number of the last event whose time is early, by exponential search. Deleted events count as
// early. It assumes that times increase, which is true up to the differences between the nodes' clocks.
func (r *historyReader) lastEvent(ctx context.Context, early func(time.Time) bool) (last uint64, err error) {
	for step, growing := uint64(1), true; step > 0; {
		page, err := r.store.Read(ctx, r.stream, last+step-1, 1)
		if err != nil {
			return 0, err
		}

		last = max(last, page.Forgotten)
		found := len(page.Events) > 0 && early(page.Events[0].Time)
		if found {
			last = page.Events[0].Seq
		}
		growing = growing && found
		if growing {
			step *= 2
		} else {
			step /= 2
		}
	}
	return last, nil
}

// readEvents reads a page of the events from after+1 to end. It returns the range that the page covers in the same form.
// A page that exceeds its size loses its last events, or its first ones if the newest are requested.
func (r *historyReader) readEvents(ctx context.Context, after, end uint64) (from, last uint64, err error) {
	from, last = after, after
	size := 0
	for last < end && len(r.page.Events) < r.query.Limit {
		page, err := r.store.Read(ctx, r.stream, last, int(min(end-last, uint64(r.query.Limit-len(r.page.Events)))))
		if err != nil {
			return 0, 0, err
		}
		r.page.Deleted = max(r.page.Deleted, page.Forgotten)
		if len(page.Events) == 0 {
			return from, end, nil
		}

		for _, rec := range page.Events {
			if rec.Seq > end {
				return from, end, nil
			}
			if size >= maxHistoryBytes && !r.query.Newest {
				return from, last, nil
			}
			for size >= maxHistoryBytes {
				size, from = size-sizeOf(r.page.Events[0]), r.page.Events[0].Seq
				r.page.Events = slices.Delete(r.page.Events, 0, 1)
			}

			event := r.typ.shownEvent(rec)
			size, last, r.page.Events = size+sizeOf(event), rec.Seq, append(r.page.Events, event)
		}
	}
	return from, last, nil
}

func sizeOf(e httpapi.EntityEvent) int { return len(e.Data.JSON) + len(e.Data.Preview) }

func (t entityType) shownEvent(rec journal.Recorded) httpapi.EntityEvent {
	return httpapi.EntityEvent{Seq: rec.Seq, Time: rec.Time.UTC(), Name: rec.Type, Version: rec.Version, Data: t.displayEvent(rec)}
}

// readRecords adds the keys and rejections from the command records with the numbers first to last. It never shows a
// reply, because replies also hold the secrets of erasable entities.
func (r *historyReader) readRecords(ctx context.Context, first, last uint64) (err error) {
	page := journal.CommandPage{More: first <= last}
	if seek := bulk.Of(r.store).CommandsFrom; seek != nil {
		page.Next = seek(first)
	}

	for pages := 0; page.More && pages < maxRecordPages; pages++ {
		if page, err = r.store.ListCommands(ctx, r.stream, page.Next, 0); err != nil {
			return err
		}
		for _, c := range page.Commands {
			if c.Seq > last {
				page.More = false
			} else if c.Seq >= first && string(c.Reply) != journal.ErasedReply {
				r.addRecord(c)
			}
		}
	}

	slices.SortStableFunc(r.page.Rejections, func(a, b httpapi.EntityRejection) int {
		return cmp.Or(cmp.Compare(a.After, b.After), a.Time.Compare(b.Time))
	})
	excess := max(0, len(r.page.Rejections)-maxRejections)
	r.page.Rejections, r.page.Incomplete = r.page.Rejections[excess:], page.More || excess > 0
	return nil
}

func (r *historyReader) addRecord(c journal.Command) {
	key, _, _ := strings.Cut(c.ID, "§") // package api appends the scope of a client's key
	if refusal, method, by := r.typ.stored.Rejection(r.stream.ID, c); refusal != nil {
		r.hasRejected = true
		if q := r.query; !c.Time.Before(q.Since) && (q.Until.IsZero() || !c.Time.After(q.Until)) {
			text := strings.TrimPrefix(refusal.Text, refusal.Code+": ")
			text = strings.ToValidUTF8(text[:min(len(text), maxRejectionText)], "")
			r.page.Rejections = append(r.page.Rejections,
				httpapi.EntityRejection{After: c.Seq, Time: c.Time.UTC(), Key: key, Method: method, Code: refusal.Code, Text: text, By: by})
		}
		return
	}
	if strings.HasPrefix(c.ID, "holdfast.") || strings.HasPrefix(c.ID, journal.KeepPrefix+"holdfast.") {
		return
	}

	// A command's record has the time of its events and the number of the last one. Later records with that number
	// belong to commands without events. In a transaction, most entities have only an alias.
	_, isAlias := once.NoteOf(c.Reply)
	events := r.page.Events
	i := slices.IndexFunc(events, func(e httpapi.EntityEvent) bool { return e.Seq == c.Seq })
	for ; i >= 0 && events[i].Time.Equal(c.Time); i-- {
		if events[i].Key != "" && (isAlias || events[i].Seq != c.Seq) {
			break
		}
		events[i].Key = key
	}
}

// readState adds the state at the end of the period.
func (r *historyReader) readState(ctx context.Context) error {
	found, err := r.typ.stored.StateAt(ctx, r.stream.ID, r.query.Until)
	switch {
	case err != nil:
		return err
	case errors.Is(found.Err, persistence.ErrForgotten):
		r.page.State = &httpapi.EntityValue{Note: "the state at that time is unknown, because its events are no longer stored"}
	case found.Err != nil:
		r.page.State = &httpapi.EntityValue{Note: "this node cannot rebuild the state: " + found.Err.Error()}
	case found.Seq == 0:
		r.page.State = &httpapi.EntityValue{Note: "there is no event up to that time: the entity did not exist yet, " +
			"or its state is unknown because its imported history starts later"}
	default:
		r.page.State = new(r.typ.displayStored(found.State))
	}
	return nil
}
