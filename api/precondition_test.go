package api_test

import (
	"testing"

	"github.com/holdfast-go/holdfast/api"
)

func TestWriteWithFalsePrecondition(t *testing.T) {
	m := quietMux(nodeWith(t, nil, pages, notes, loans))
	api.Handle(m, "PUT /pages/{id}", editPage)
	api.Handle(m, "PUT /notes/{id}", writeNote)
	api.Workflow(m, "/loans/{id}", loans)
	for _, tt := range []struct {
		request
		header, value string
	}{
		{request{"PUT", "/pages/a", "", `{"text":"one"}`, 200, `"version":1`}, "If-Match", "*"},
		{request{"PUT", "/pages/a", "", `{"text":"two"}`, 412, `"mayHaveRun":false`}, "If-None-Match", `"1"`},
		{request{"PUT", "/pages/a", "", `{"text":"two"}`, 412, `"mayHaveRun":false`}, "If-None-Match", `"0", W/"1"`},
		// A note has no tag that could match.
		{request{"PUT", "/notes/a", "", `"x"`, 200, `"x"`}, "If-None-Match", `"1"`},
		{request{"PUT", "/loans/1", "", "", 412, `"mayHaveRun":false`}, "If-Match", "*"},
		{request{"GET", "/loans/1", "", "", 404, ""}, "If-Match", ""},
		{request{"PUT", "/loans/1", "", "", 202, ""}, "If-None-Match", "*"},
		{request{"PUT", "/loans/1", "", "", 202, ""}, "If-Match", "*"},
	} {
		tt.send(t, m, tt.header, tt.value, "Prefer", "wait=0")
	}
}
