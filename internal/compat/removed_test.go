//go:build system || compat || record

package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// removals are the names in backquotes that the changelog and the page of earlier releases list under "Removed".
type removals []string

func announcedRemovals(t *testing.T) (all removals) {
	t.Helper()
	for _, page := range []string{"CHANGELOG.md", "docs/releases.md"} {
		for _, section := range strings.Split(string(source(t, page)), "\n### Removed\n")[1:] {
			section, _, _ = strings.Cut(section, "\n#")
			for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(section, -1) {
				all = append(all, m[1])
			}
		}
	}
	return all
}

// includeName reports whether a line of api.txt is about a removed name, or about a member of a removed type. The changelog
// omits the package's directory, and may omit its name before a type's member, as in "Config.StrictRequests".
func (r removals) includeName(line string) bool {
	words := strings.Fields(line)
	name := strings.Trim(words[1], "(*)")
	if words[0] == "method" {
		name += "." + words[2]
	}
	name, _, _ = strings.Cut(name, "(")

	name = "." + strings.ReplaceAll(name, "/", ".") + "."
	return slices.ContainsFunc(r, func(removed string) bool {
		return strings.Contains(removed, ".") && strings.Contains(name, "."+removed+".")
	})
}

// includeOffer reports whether a line of offers.txt is about a removed flag, variable or metric.
func (r removals) includeOffer(line string) bool {
	return slices.Contains(r, line[strings.LastIndexByte(line, ' ')+1:])
}

func TestRemovalsMatchWholeNames(t *testing.T) {
	r := removals{"Config.Strict", "api.Old", "Mux.Gone", "Mux"}
	for line, want := range map[string]bool{
		"field holdfast.Config.Strict bool":        true,
		"field holdfast.Config.StrictTenants bool": false,
		"type api.Old is struct":                   true,
		"field api.Old.Name string":                true,
		"method (*api.Mux) Gone(int) error":        true,
		"method (*api.Mux) Handle(api.Old)":        false,
	} {
		if got := r.includeName(line); got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}
