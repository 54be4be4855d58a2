//go:build system || compat || record

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
)

func TestReleasedInterfacesExist(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	now, removed := offers(t), announcedRemovals(t)
	forEachRelease(t, func(t *testing.T, r release) {
		for _, line := range r.lines(t, "offers.txt") {
			if _, there := slices.BinarySearch(now, line); !there && !removed.includeOffer(line) {
				t.Errorf("gone, but not under \"Removed\" in the changelog: %s", line)
			}
		}
	})
}

// offers lists commands, flags and environment variables of the programs, the routes of
// both APIs with their parameters and answers, and the metrics; sorted.
func offers(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, program := range programs {
		all = append(all, commands(t, program)...)
	}
	all = append(all, routes(t, "bank", "cmd/demo-bank/internal/api/openapi.json")...)
	all = append(all, routes(t, "management", "httpapi/openapi.json")...)
	for _, m := range regexp.MustCompile("(?m)^\\| `[a-z0-9_.]+` \\| `([a-z0-9_]+)`").FindAllStringSubmatch(string(source(t, "docs/reference/metrics.md")), -1) {
		all = append(all, "metric "+m[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func source(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

var (
	flagName     = regexp.MustCompile(`(?:^|[^\w-])--(\[no-\])?([a-z][a-z0-9-]*)`)
	variableName = regexp.MustCompile(`HOLDFAST_[A-Z_]*[A-Z]`)
	commandName  = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*(?: [a-z][a-z-]*)?)  +\S`)
)

// commands reads what a program says of itself.
func commands(t *testing.T, program string) []string {
	t.Helper()
	_, list, ok := strings.Cut(help(t, program), "\nCommands:\n")
	if !ok {
		t.Fatalf("%s --help lists no commands", program)
	}

	names := found(list)
	var all []string
	for i := 0; i < len(names); i++ {
		name, text := program+" "+names[i], help(t, program, strings.Fields(names[i])...)
		if strings.Contains(text, "<command>") { // it only has others below it
			names = append(names, found(text)...)
			continue
		}
		all = append(all, "command "+name)
		for _, f := range flagName.FindAllStringSubmatch(text, -1) {
			all = append(all, "flag "+name+" --"+f[2])
			if f[1] != "" {
				all = append(all, "flag "+name+" --no-"+f[2])
			}
		}
		for _, v := range variableName.FindAllString(text, -1) {
			all = append(all, "variable "+name+" "+v)
		}
	}
	return all
}

// found returns the commands that a help lists.
func found(help string) (names []string) {
	for _, m := range commandName.FindAllStringSubmatch(help, -1) {
		names = append(names, m[1])
	}
	return names
}

func help(t *testing.T, program string, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), built(t, program), append(command, "--help")...)
	cmd.Env = []string{"COLUMNS=10000"} // flags are not broken
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// routes lists what an OpenAPI document has.
func routes(t *testing.T, api, file string) []string {
	t.Helper()
	type parameter struct {
		Name string `json:"name"`
		Ref  string `json:"$ref"`
	}
	var document struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	if err := json.Unmarshal(source(t, file), &document); err != nil {
		t.Fatalf("%s: %v", file, err)
	}

	var all []string
	for path, methods := range document.Paths {
		var shared []parameter
		if list, ok := methods["parameters"]; ok {
			if err := json.Unmarshal(list, &shared); err != nil {
				t.Fatalf("%s: %s: %v", file, path, err)
			}
		}

		for method, body := range methods {
			if slices.Contains([]string{"parameters", "summary", "description"}, method) {
				continue
			}
			var operation struct {
				Parameters []parameter                `json:"parameters"`
				Responses  map[string]json.RawMessage `json:"responses"`
			}
			if err := json.Unmarshal(body, &operation); err != nil {
				t.Fatalf("%s: %s %s: %v", file, method, path, err)
			}

			route := fmt.Sprintf("route %s %s %s", api, strings.ToUpper(method), path)
			all = append(all, route)
			for code := range operation.Responses {
				all = append(all, route+" answers "+code)
			}

			for _, p := range slices.Concat(shared, operation.Parameters) {
				all = append(all, route+" takes "+p.Name+p.Ref)
			}
		}
	}
	return all
}
