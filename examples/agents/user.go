package main

import (
	"context"
	"slices"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// maxNotes is the number of notes that the agent keeps about a user.
const maxNotes = 20

// User has the data that belongs to all sessions of a user.
type User struct {
	// Sessions lists the sessions to erase. The view cannot be used for that, because it may be behind.
	Sessions []string
	Notes    []string
	Erased   bool
}

var errErased = sharding.Reject("erased")

var (
	users      = persistence.NewState[User]("user")
	addSession = persistence.Update(users, "add-session", User.addSession, nothing)
	addNote    = persistence.Update(users, "add-note", User.addNote, nothing)
	readNotes  = persistence.Query(users, "notes", func(u User, _ struct{}) ([]string, error) { return u.Notes, nil })
	eraseUser  = persistence.Erase(users, "erase", User.erase, func(u User) []string { return u.Sessions })
)

func (u User) addSession(id string) (User, error) {
	if u.Erased {
		return u, errErased
	}
	if !slices.Contains(u.Sessions, id) {
		u.Sessions = append(u.Sessions, id)
	}
	return u, nil
}

func (u User) addNote(note string) (User, error) {
	if u.Erased {
		return u, errErased
	}
	u.Notes = append(u.Notes[max(0, len(u.Notes)-maxNotes+1):], note)
	return u, nil
}

func (u User) erase(struct{}) ([]User, error) {
	return []User{{Sessions: u.Sessions, Erased: true}}, nil
}

// erasures erases the user with the workflow's ID, and returns the number of sessions.
var erasures = workflow.New("erasure", func(ctx context.Context, w *workflow.Run, _ struct{}) (int, error) {
	ids, err := eraseUser.Ask(ctx, w, w.ID(), struct{}{})
	if err != nil {
		return 0, err
	}
	return len(ids), eraseSessions(ctx, w, ids)
})
