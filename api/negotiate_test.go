package api_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/holdfast-go/holdfast/api"
)

// A client must not be able to bypass Mux.Write, which may hide fields, by asking for a stream.
func TestStreamWithCustomWrite(t *testing.T) {
	m := quietMux(nodeWith(t, nil, notes, loans))
	api.Handle(m, "GET /notes/{id}", readNote)
	api.Handle(m.WithOptions(api.Options{WriteHidesNothing: true}), "GET /open/{id}", readNote)
	api.Workflow(m, "/loans/{id}", loans)
	m.Write = func(w http.ResponseWriter, _ *http.Request, _ int, _ any) { _, _ = io.WriteString(w, "hidden") }

	request{"GET", "/notes/a", "", "", 406, "not-followed"}.send(t, m, "Accept", "text/event-stream")
	request{"GET", "/loans/a", "", "", 406, "not-followed"}.send(t, m, "Accept", "text/event-stream")
	request{"GET", "/notes/a", "", "", 200, "hidden"}.send(t, m, "Accept", "text/event-stream, */*")
	if status, body := newSite(t, m, false).first("GET", "/open/a", "", "Accept", "text/event-stream"); status != 200 || body == "hidden" {
		t.Errorf("with WriteHidesNothing: got %d %q, want a stream", status, body)
	}
}
