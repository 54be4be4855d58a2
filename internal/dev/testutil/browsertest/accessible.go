package browsertest

import (
	"fmt"
	"os"
	"path/filepath"
)

// violations is a JavaScript expression for what axe-core finds wrong with the page.
const violations = `axe.run(document, {resultTypes: ["violations"]}).then(({violations}) =>
	violations.map((v) => v.id + ": " + v.help + ": " + v.nodes.map((n) => n.target.join(" ")).join(", ")))`

// checkAccessibility fails the test if axe-core finds content on the current page that is inaccessible to people who
// use a screen reader or a keyboard, or who have low vision.
func (t *Tab) checkAccessibility(name string) {
	t.tb.Helper()
	axe, err := findAxe()
	if err != nil {
		t.tb.Fatal(err)
	}
	if !Eval[bool](t, `"axe" in window`) {
		Eval[bool](t, axe+`; true`)
	}
	for _, v := range Eval[[]string](t, violations) {
		t.tb.Errorf("browsertest: %s is not accessible: %s", name, v)
	}
}

// findAxe returns the source of axe-core.
func findAxe() (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(filepath.Join(root, ".bin", "emulators", "axe", "node_modules", "axe-core", "axe.min.js"))
	if err != nil {
		return "", fmt.Errorf("browsertest: axe-core is missing: '.ci/run browser' installs it: %w", err)
	}
	return string(source), nil
}
