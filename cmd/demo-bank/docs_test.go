package main

import (
	"flag"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/flagtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

var update = flag.Bool("update", false, "write the tables of the manual")

func TestReferenceListsEveryFlag(t *testing.T) {
	pagetest.Keep(t, "../..", "../cmd/demo-bank/README.md", "bank", flagtest.Table(flagtest.Flags(t, &serveFlags{})), *update)
}

func TestProjectVariablesAreAccepted(t *testing.T) {
	slowtest.Skip(t)
	flagtest.CheckVariables(t, "../..", func(args ...string) string {
		var out strings.Builder
		run(args, &out, &out)
		return out.String()
	})
}
