package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReportsOmitStorePassword(t *testing.T) {
	store := "postgres://bank:hunter2secret@db/bank"
	args := os.Args
	t.Cleanup(func() { os.Args = args })
	os.Args = []string{"chaos", "run", "--store", store, "--seed=3"}
	if got := (&runCmd{Store: store}).command(); strings.Contains(got, "hunter2") || !strings.HasSuffix(got, "@db/bank --seed=3") {
		t.Errorf("got the command %q", got)
	}
}

func TestErrorsAreEscaped(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	original := os.Stderr
	os.Stderr = file
	fail(errors.New("the response is \x1b[2J"))
	os.Stderr = original

	got, err := os.ReadFile(file.Name())
	if err := errors.Join(err, file.Close()); err != nil || !strings.Contains(string(got), `is \u001b[2J`) {
		t.Errorf("got %q, %v, want an escaped control character", got, err)
	}
}
