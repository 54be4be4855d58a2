package docs_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// TestEveryLinkLeadsSomewhere follows the links of all pages, to headings too, and looks for the
// pages that code, templates and scripts name.
func TestEveryLinkLeadsSomewhere(t *testing.T) {
	slowtest.Skip(t)
	all := texts(t, ".")
	link := regexp.MustCompile(`\]\(([^)\s:]+|[^)\s:]*/[^)\s]*)\)`) // a colon after a slash does not end a scheme
	code := regexp.MustCompile("`[^`\n]+`")
	named := regexp.MustCompile(`\bdocs/[\w/.-]+\.md\b`)
	checked := 0
	for name, text := range all {
		if path.Ext(name) != ".md" {
			for _, page := range named.FindAllString(text, -1) {
				if _, ok := all[page]; !ok && page != "docs/testdata/old.md" { // of a test
					t.Errorf("%s names %s, which does not exist", name, page)
				}
			}
			continue
		}

		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(withoutBlocks(text), ""), -1) {
			file, heading, _ := strings.Cut(m[1], "#")
			target := path.Join(path.Dir(name), file)
			if file == "" {
				target = name
			}
			checked++
			if _, err := os.Stat(path.Join("..", target)); err != nil {
				t.Errorf("%s links to %s, which does not exist", name, m[1])
			} else if heading != "" && !slices.Contains(anchors(all[target]), heading) {
				t.Errorf("%s links to %s, which has no such heading", name, m[1])
			}
		}
	}

	if checked < 300 {
		t.Errorf("got %d links, want all of the manual", checked)
	}
}

// texts are the files below a folder of the module that may name pages, by their paths.
func texts(t *testing.T, folder string) map[string]string {
	t.Helper()
	all := map[string]string{}
	root := os.DirFS("..")
	if err := fs.WalkDir(root, folder, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || (len(name) > 1 && strings.HasPrefix(d.Name(), ".") && d.Name() != ".ci")):
			return fs.SkipDir
		case !d.Type().IsRegular() || !slices.Contains([]string{".md", ".go", ".yaml", ".sh", ".js", ".html"}, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		all[name] = string(text)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

// withoutBlocks leaves out what a page shows as code.
func withoutBlocks(page string) string {
	var b strings.Builder
	inside := false
	for line := range strings.Lines(page) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inside = !inside
		} else if !inside {
			b.WriteString(line)
		}
	}
	return b.String()
}

// anchors are the names that GitHub gives to the headings of a page.
func anchors(page string) (names []string) {
	dropped := regexp.MustCompile(`[^\p{L}\p{N}\s_-]`)
	linked := regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	for line := range strings.Lines(withoutBlocks(page)) {
		hashes, title, ok := strings.Cut(strings.TrimSpace(line), " ")
		if ok && strings.Trim(hashes, "#") == "" && hashes != "" {
			title = dropped.ReplaceAllString(strings.ToLower(linked.ReplaceAllString(title, "$1")), "")
			names = append(names, strings.ReplaceAll(title, " ", "-"))
		}
	}
	return names
}
