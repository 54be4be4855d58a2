package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// handleEvents handles GET /cluster/domain-events. It sends the current state, marked as initial, and
// then streams server-sent events until the client disconnects or falls behind, or the server
// stops.
func (s *service) handleEvents(w http.ResponseWriter, r *http.Request) error {
	query, err := strictQuery(r, "type")
	if err != nil {
		return err
	}
	want, err := parseEventTypes(query["type"])
	if err != nil {
		return err
	}

	w.Header().Set("Content-Type", "text/event-stream")
	if r.Method == http.MethodHead {
		return nil // do not stream in response to HEAD
	}

	// Subscribe before the status is sent, so that a failure can still become an error response.
	subscription, initial, err := s.Events.subscribe(want)
	if err != nil {
		return err
	}
	defer s.Events.unsubscribe(subscription)

	out := &eventWriter{w: w, control: http.NewResponseController(w), timeout: s.Events.conf.WriteTimeout}
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	out.writeComment("holdfast")
	for _, ev := range initial {
		out.writeEvent(ev)
	}

	beat := time.NewTicker(s.Events.conf.Heartbeat)
	defer beat.Stop()
	for out.flush() {
		select {
		case ev := <-subscription.events:
			out.writeEvent(ev)
		case <-beat.C:
			out.writeComment("")
		case <-subscription.closed:
			for range len(subscription.events) { // flush buffered events; no more will arrive
				out.writeEvent(<-subscription.events)
			}
			out.writeComment("end: " + subscription.closeReason.Error())
			out.flush()
			return nil
		case <-r.Context().Done():
			return nil
		}
	}
	return nil
}

// eventWriter writes server-sent events, each with its own deadline. After the first failure it
// does nothing.
type eventWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
	err     error
}

func (o *eventWriter) writeEvent(ev Event) {
	data, err := json.Marshal(ev)
	if err != nil {
		o.err = errors.Join(o.err, err)
		return
	}
	o.write(fmt.Appendf(nil, "id: %d-%d\nevent: %s\ndata: %s\n\n", ev.Generation, ev.Index, ev.Type, data))
}

func (o *eventWriter) writeComment(text string) { o.write([]byte(": " + text + "\n\n")) }

func (o *eventWriter) write(data []byte) {
	if o.err != nil {
		return
	}
	if o.err = o.control.SetWriteDeadline(time.Now().Add(o.timeout)); o.err == nil {
		_, o.err = o.w.Write(data)
	}
}

// flush reports whether the client is still connected.
func (o *eventWriter) flush() bool {
	if o.err == nil {
		o.err = o.control.Flush()
	}
	return o.err == nil
}
