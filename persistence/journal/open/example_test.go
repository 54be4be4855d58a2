package open_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

func ExampleOpen() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = os.RemoveAll(dir) }()

	url := open.FileURL(filepath.Join(dir, "journal.db"))
	store, err := open.Open(context.Background(), url, open.Config{Create: true})
	if err != nil {
		fmt.Println(err)
		return
	}

	// A program would pass the store as holdfast.Config.Journal, and close it after the node has stopped.
	fmt.Println(store.Close())
	// Output: <nil>
}

func ExampleWait() { //nolint:testableexamples // needs a server
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store, err := open.Wait(ctx, "postgres://bank@db.internal/bank", open.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = store.Close() }()
}

func ExampleCheck() {
	fmt.Println(open.Check("sqlite://journal.db"))
	fmt.Println(errors.Is(open.Check("mysql://db.internal/bank"), open.ErrURL))
	// Output:
	// <nil>
	// true
}

func ExampleName() {
	fmt.Println(open.Name("postgres://bank:secret@db.internal/bank"))
	// Output: postgres://bank:xxxxx@db.internal/bank
}

func ExampleView() { //nolint:testableexamples // needs a server
	db, err := open.View("postgres://bank@db.internal/bank")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = db.Close() }()

	_, err = db.ExecContext(context.Background(), "CREATE TABLE IF NOT EXISTS balances (id text PRIMARY KEY, cents bigint)")
	if err != nil {
		fmt.Println(err)
	}
}
