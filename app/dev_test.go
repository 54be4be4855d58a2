package app_test

import (
	"bytes"
	"context"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

// fatalVariable holds the text that the nodes of dev pass to log.Fatal during their setup.
const fatalVariable = "APP_TEST_FATAL"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" { // dev has started this binary as a node
		p := shop()
		p.Setup = func(context.Context, *app.Env) error {
			log.Fatal(os.Getenv(fatalVariable))
			return nil
		}
		p.Main()
	}
	os.Exit(m.Run())
}

// The terminal shows the cause, even if dev exits because its last node has failed.
func TestDevExplainsFailedStart(t *testing.T) {
	t.Setenv(fatalVariable, "the queue is missing")
	for journal, want := range map[string]string{"some text": "is not a SQLite database", "": "the queue is missing"} {
		data := t.TempDir()
		if err := os.WriteFile(filepath.Join(data, "shop.sqlite"), []byte(journal), 0o600); err != nil {
			t.Fatal(err)
		}

		var out bytes.Buffer
		port := strconv.Itoa(porttest.Row(t, 200))
		args := []string{"dev", "--nodes=1", "--no-replace", "--data=" + data, "--base-port=" + port}
		if code := shop().Run(t.Context(), args, &out, &out); code != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("got exit code %d and %q, want 1 and %q", code, &out, want)
		}
	}
}
