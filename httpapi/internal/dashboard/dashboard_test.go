package dashboard_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi/internal/dashboard"
)

func TestPageLoadsNothingFromElsewhere(t *testing.T) {
	index, ok := dashboard.Lookup(dashboard.Index)
	if !ok {
		t.Fatal("there is no page")
	}
	elsewhere := regexp.MustCompile(`(?i)(https?:)?//[a-z0-9.-]+\.[a-z]`)
	files := map[string]bool{dashboard.Index: true}
	for _, m := range regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(string(index.Content), -1) {
		if name, ok := strings.CutPrefix(m[1], "ui/"); ok {
			files[name] = true
		}
	}

	for _, name := range []string{"main.js", "style.css", "icon.svg", "whatif.js"} {
		if !files[name] {
			t.Errorf("the page does not name %s", name)
		}
	}

	inline := regexp.MustCompile(`(?i)<script[^>]*>[^<]|\son[a-z]+=|\sstyle=|<style|javascript:`)
	if found := inline.Find(index.Content); found != nil {
		t.Errorf("the page has %q, which its policy forbids", found)
	}
	tags := map[string]string{}
	for name := range files {
		f, ok := dashboard.Lookup(name)
		if !ok {
			t.Errorf("the page names %s, which is not there", name)
			continue
		}

		text := strings.ReplaceAll(string(f.Content), "http://www.w3.org/2000/svg", "")
		if found := elsewhere.FindString(text); found != "" {
			t.Errorf("%s names %q", name, found)
		}
		for _, word := range []string{"innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "localStorage", "@import"} {
			if strings.Contains(text, word) {
				t.Errorf("%s uses %s", name, word)
			}
		}

		if f.Type == "" || len(f.Tag) < 10 || tags[f.Tag] != "" {
			t.Errorf("%s has type %q and tag %s, want a type and a tag of its own", name, f.Type, f.Tag)
		}
		tags[f.Tag] = name
	}

	for _, name := range []string{"", "missing.js", "../dashboard.go", "page/index.html", "..", "main.js/"} {
		if _, ok := dashboard.Lookup(name); ok {
			t.Errorf("there is a file %q", name)
		}
	}

	for _, want := range []string{"default-src 'none'", "script-src 'self'", "connect-src 'self'", "frame-ancestors 'none'", "form-action 'none'"} {
		if !strings.Contains(dashboard.Policy, want) {
			t.Errorf("the policy is %q, want %q in it", dashboard.Policy, want)
		}
	}

	if strings.Contains(dashboard.Policy, "unsafe") {
		t.Errorf("the policy %q allows what is unsafe", dashboard.Policy)
	}
}
