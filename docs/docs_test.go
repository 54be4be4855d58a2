//go:build system

// Package docs_test runs what the pages tell readers to run.
package docs_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// TestDocumentedSeatExample calls the entity of how-to/entities.md on a node.
func TestDocumentedSeatExample(t *testing.T) {
	slowtest.Skip(t)
	const (
		calls = `package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func main() {
	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "theatre", Entities: []sharding.Entity{seats}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}

	holder, err := take.Ask(ctx, node, "row-1/7", "anna")
	fmt.Println(holder, err)
	_, err = take.Ask(ctx, node, "row-1/7", "ben")
	fmt.Println(errors.Is(err, ErrTaken), sharding.MayHaveRun(err))
	fmt.Println(free.Ask(ctx, node, "row-1/7", struct{}{}))
	fmt.Println(who.Ask(ctx, node, "row-1/7", struct{}{}))

	const key = "booking-1"
	for range 2 {
		holder, err = take.Ask(sharding.CommandID(ctx, key), node, "row-1/7", "anna")
		fmt.Println(holder, err)
	}

	if err := node.Shutdown(ctx); err != nil {
		log.Fatal(err)
	}
}
`
		want = "anna <nil>\ntrue false\n <nil>\n <nil>\nanna <nil>\nanna <nil>\n"
	)
	programs, _ := fences(t, "how-to/entities.md", "go")
	checkFormat(t, programs[0])
	dir := t.TempDir()
	args := []string{"run"}
	for name, text := range map[string]string{"seat.go": programs[0], "main.go": calls} {
		args = append(args, filepath.Join(dir, name))
		if err := os.WriteFile(args[len(args)-1], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil || stdout.String() != want {
		t.Errorf("got %v, output\n%s\nwant\n%s\nstderr:\n%s", err, &stdout, want, &stderr)
	}
}
