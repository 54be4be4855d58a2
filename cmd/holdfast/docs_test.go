package main

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pagetest"
)

// TestReferenceListsCommandsAndFlags generates the tables of docs/reference/commands.md.
func TestReferenceListsCommandsAndFlags(t *testing.T) {
	parser, err := newParser(&commandTree{}, &environment{ctx: context.Background(), stdout: io.Discard, stderr: io.Discard}, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	leaves := parser.Model.Leaves(true)
	shared := map[string]int{}
	for _, command := range leaves {
		for _, flag := range command.Flags {
			shared[flag.Name]++
		}
	}

	const common = 9 // commands that have the flag
	commands := [][]string{{"command", "what it does", "its own flags"}}
	flags := map[string][]string{}
	for _, command := range leaves {
		usage := strings.TrimPrefix(command.FullPath(), "holdfast ")
		for _, argument := range command.Positional {
			usage += " " + argument.Summary()
		}
		var own []string
		for _, flag := range command.Flags {
			if shared[flag.Name] < common {
				own = append(own, pagetest.Code("--"+flag.Name))
			} else {
				name := strings.TrimSpace(pagetest.Code("--"+flag.Name) + " " + pagetest.Code(strings.Join(flag.Envs, " ")))
				flags[flag.Name] = []string{name, flag.Help}
			}
		}
		commands = append(commands, []string{pagetest.Code(usage), command.Help, strings.Join(own, " ")})
	}

	shown := [][]string{{"flag and variable", "meaning"}}
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		shown = append(shown, flags[name])
	}
	pagetest.Keep(t, "../..", "reference/commands.md", "holdfast", pagetest.Table(commands...), *update)
	pagetest.Keep(t, "../..", "reference/commands.md", "flags", pagetest.Table(shown...), *update)
}
