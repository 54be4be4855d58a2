package api_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
)

func TestFollowerIsAuthorizedByState(t *testing.T) {
	// A room's state is its members. The events "+name" and "-name" change them.
	rooms := persistence.NewType("room", func(members []string, line string) []string {
		if name, joins := strings.CutPrefix(line, "+"); joins {
			return append(slices.Clip(members), name)
		}
		return slices.DeleteFunc(slices.Clone(members), func(name string) bool { return "-"+name == line })
	})
	nothing := func([]string) struct{} { return struct{}{} }
	say := persistence.Handle(rooms, "say", func(_, lines []string) ([]string, error) { return lines, nil }, nothing)
	erase := persistence.Erase(rooms, "erase", func([]string, struct{}) ([]string, error) { return nil, nil }, nothing)
	lines := api.Events(rooms, func(members []string) any { return len(members) }, func(e persistence.Recorded[string]) any {
		if strings.ContainsAny(e.Event, "+-") {
			return nil
		}
		return e.Event
	})
	m := quietMux(nodeWith(t, nil, rooms))
	m.Caller = byToken
	api.Handle(m, "POST /{id}", say)
	api.Handle(m, "DELETE /{id}", erase)
	api.Follow(m, "GET /{id}", lines.Authorize(func(ctx context.Context, members []string) bool {
		return slices.Contains(members, api.CallerOf(ctx).User)
	}))
	api.Follow(m, "GET /{id}/open", lines)
	s := newSite(t, m, false)
	post := func(body string) { request{"POST", "/a", "", body, 204, ""}.send(t, m, as("ann@acme")...) }
	wantRejected := func(caller string) {
		t.Helper()
		for _, at := range []string{"", "0", "1"} {
			if status, body := s.first("GET", "/a", "", as(caller, "Last-Event-ID", at)...); status != 403 {
				t.Fatalf("%s after event %q: got %d %s, want 403", caller, at, status, body)
			}
		}
	}

	post(`["+ann", "+bob"]`)
	ann, bob := s.follow("/a", as("ann@acme")...), s.follow("/a", as("bob@acme")...)
	ann.want("state 2")
	bob.want("state 2")
	wantRejected("cy@acme")
	wantRejected("ann@globex")
	s.follow("/a/open", as("cy@acme")...).want("state 2")

	post(`["+cy"]`)
	cy := s.follow("/a", as("cy@acme")...)
	cy.next()
	post(`["-cy"]`) // an event that is not sent
	cy.wantProblem(`"forbidden"`)

	post(`["-bob", "secret"]`)
	bob.wantProblem(`"forbidden"`)
	ann.want(`"secret"`)
	wantRejected("bob@acme")

	request{"DELETE", "/a", "", "", 204, ""}.send(t, m, as("ann@acme")...)
	ann.wantProblem(`"forbidden"`)
}
