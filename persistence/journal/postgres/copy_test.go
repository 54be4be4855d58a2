//go:build postgres

package postgres_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/archive/archivetest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

func TestACopyToPostgreSQLAndBackIsTheSame(t *testing.T) {
	from, back := memory.New(), memory.New()
	archivetest.Fill(t, from, "bank")
	there := closing(t, open(t, postgres.Config{Schema: freshSchema(t)}))
	archivetest.Copies(t, from, there, "bank")
	archivetest.Copies(t, there, back, "bank")
}

// A command record keeps its time, however soon the copy follows it.
func TestCopyOfRecentCommands(t *testing.T) {
	from := memory.New()
	token, err := from.Claim(t.Context(), account, 1, 1, "node")
	for i := 0; i < 2*journal.MaxPage+100 && err == nil; i++ {
		a := adding(token, "a", uint64(i), "x")
		a.Time, a.Command = time.Now().Add(-time.Duration(i%90)*time.Second), &journal.Command{ID: fmt.Sprint(i)}
		err = from.Append(t.Context(), []journal.Append{a})[0].Err
	}
	if err == nil {
		_, err = archive.Copy(t.Context(), from, closing(t, open(t, postgres.Config{Schema: freshSchema(t)})), archive.Options{})
	}
	if err != nil {
		t.Error(err)
	}
}
