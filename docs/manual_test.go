package docs_test

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// manualPages returns the pages for users by their paths. It omits the folders for maintainers.
func manualPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for name, text := range texts(t, "docs") {
		if dir := path.Dir(name); path.Ext(name) == ".md" && dir != "docs/adr" && dir != "docs/internals" {
			pages[name] = text
		}
	}
	if len(pages) < 30 {
		t.Fatalf("got %d pages, want all of the manual", len(pages))
	}
	return pages
}

// Pages for users describe the current product, and lead only to code that users can import or copy.
func TestManualOmitsTestsAndHistory(t *testing.T) {
	pages := manualPages(t)
	pages["README.md"] = readPage(t, "../README.md")
	forbidden := map[string]*regexp.Regexp{
		"links to an internal package": regexp.MustCompile(`\]\(([^)]*/)?internal[/)][^)\s]*`),
		"links to a test":              regexp.MustCompile(`\]\([^)]*_test\.go`),
		"cites a test":                 regexp.MustCompile("`Test[A-Z]\\w*`"),
		"names a release":              regexp.MustCompile(`(?i)\breleases?\s+\d+|\bv0\.[1-9]\d*\.\d`),
	}

	for name, text := range pages {
		for mistake, pattern := range forbidden {
			if name == "docs/releases.md" && mistake == "names a release" {
				continue
			}
			for _, match := range pattern.FindAllString(text, -1) {
				t.Errorf("%s %s: %s", name, mistake, match)
			}
		}
	}
}

func TestPagesAreNamedAfterTitles(t *testing.T) {
	for name, text := range manualPages(t) {
		file := strings.TrimSuffix(path.Base(name), ".md")
		if file == "README" || file == "the-alarm-rang" { // deployed alerts contain the latter's address
			continue
		}
		if title := anchors(text)[0]; file != title {
			t.Errorf("%s must be named %s.md", name, title)
		}
	}
}
