package main

import (
	"os"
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
