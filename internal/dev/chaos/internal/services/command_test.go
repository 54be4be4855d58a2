//go:build linux && chaostest

package services

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
)

const (
	root  = "../../../../.."
	guide = root + "/docs/how-to/chaos-tests.md"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// readBlock returns a page's first code block in the given language.
func readBlock(t *testing.T, page, language string) string {
	t.Helper()
	match := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(readFile(t, page))
	if match == nil {
		t.Fatalf("%s has no %s block", page, language)
	}
	return match[1]
}

// readSharedFile returns the guide's file for shared entities.
func readSharedFile(t *testing.T) string {
	return regexp.MustCompile("(?m)^# @shared[^`]*").FindString(readFile(t, guide))
}

// project is a user's directory outside the checkout. It is also the first entry of PATH.
type project struct {
	dir string
	env []string
}

// newProject returns a project with a file chaos.http and the programs of some packages. It is kept if the test fails.
func newProject(t *testing.T, requests string, packages ...string) *project {
	dir, err := os.MkdirTemp("", "project") //nolint:usetesting // the logs must outlive a failed test
	check(t, err)
	t.Cleanup(func() {
		if !t.Failed() {
			check(t, os.RemoveAll(dir))
		}
	})

	p := &project{dir: dir, env: []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "GOBIN=" + dir, "GOWORK=off"}}
	p.writeFile(t, "chaos.http", requests)
	for _, pkg := range packages {
		check(t, os.Symlink(buildtest.Program(t, pkg), filepath.Join(dir, filepath.Base(pkg))))
	}
	return p
}

func (p *project) writeFile(t *testing.T, name, text string) {
	check(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o700))
}

func (p *project) prepareCommand(t *testing.T, line string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", line)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), p.env...)
	return cmd
}

func (p *project) runCommand(t *testing.T, line string) {
	t.Helper()
	if out, err := p.prepareCommand(t, line).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// checkVerdict runs a command, and checks its exit code, its output and its page. It returns the output and the reports.
// An inconclusive run is repeated up to three times, because it shows only that the machine is overloaded.
func (p *project) checkVerdict(t *testing.T, line string, code int, pattern string) string {
	t.Helper()
	for attempt := 0; ; attempt++ {
		cmd := p.prepareCommand(t, line)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() == 2 && strings.Contains(string(out), "INCOMPLETE inconclusive") && attempt < 3 {
			t.Logf("repeating an inconclusive run:\n%s", out)
			continue
		}

		path := regexp.MustCompile(`(?m)^see (.*)\.html$`).FindStringSubmatch(string(out))
		if cmd.ProcessState.ExitCode() != code || path == nil || !regexp.MustCompile("(?s)"+pattern).Match(out) {
			t.Fatalf("%s: got %v, want exit code %d, a report and %s:\n%s", line, err, code, pattern, out)
		}

		page := readFile(t, path[1]+".html")
		if want := []string{">no violations<", `"verdict bad"`, ">incomplete<"}[code]; !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
		return string(out) + page + readFile(t, path[1]+".json") + readFile(t, path[1]+".jsonl")
	}
}

// repeatInParallel runs a test several times.
func repeatInParallel(t *testing.T, name string, count int, test func(*testing.T)) {
	for range count {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}
