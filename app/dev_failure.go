package app

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/coordinatedshutdown"
)

// shownLines limits the lines of a failed node's output that are copied to the terminal.
const shownLines = 10

// The Go runtime starts the report of a crash with one of these prefixes.
const (
	panicPrefix = "panic: "
	fatalPrefix = "fatal error: "
)

// sharedStoreHint explains the usual reason why a node of dev is superseded. Two dev commands have the same addresses,
// so each concludes that the nodes of the other have exited.
const sharedStoreHint = "If another dev command uses the same database, the two keep stopping each other's nodes. " +
	"Use a separate database for each."

// readLog returns the lines that a node has written. It returns nil with --verbose, which has already printed them. If
// the log cannot be read, it returns the reason instead.
func (d *dev) readLog(name string) (lines []string) {
	if d.cmd.Verbose {
		return nil
	}
	text, err := os.ReadFile(d.logName())
	if err != nil {
		return []string{err.Error()}
	}

	for line := range strings.Lines(string(text)) {
		label, output, _ := strings.Cut(line, " | ")
		if strings.TrimSpace(label) == name {
			lines = append(lines, strings.TrimSpace(output))
		}
	}
	return lines
}

// explainRefusal adds a node's last output to the error for its exit code 2. Go also uses that code
// for a panic, which is reported as such.
func (d *dev) explainRefusal(name string, refusal error) error {
	lines := d.readLog(name)
	if crash := lastMessage(lines, panicPrefix, fatalPrefix); crash != nil {
		return fmt.Errorf("%s crashed (see %s):\n%s", name, shortPath(d.logName()), strings.Join(crash, "\n"))
	}
	return fmt.Errorf("%w\n%s", refusal, strings.Join(d.findCause(lines), "\n"))
}

// describeFailure returns additional lines that explain why a process has exited, or "" if it has stopped normally or
// was killed. lines is its output.
func (d *dev) describeFailure(code int, lines []string) (text string) {
	if code > 0 && len(lines) > 0 {
		text = fmt.Sprintf("\n  %s (see %s)", strings.Join(d.findCause(lines), "\n  "), shortPath(d.logName()))
	}
	if code == coordinatedshutdown.Superseded.ExitCode() {
		text += "\n  " + sharedStoreHint
	}
	return text
}

// findCause returns the lines in the output of a failed process that are most likely to explain the failure.
func (d *dev) findCause(lines []string) []string {
	if message := lastMessage(lines, d.program+": ", panicPrefix, fatalPrefix); message != nil {
		return message
	}

	// The program has exited on its own. Use its output after the last log record, or the record of log.Fatal.
	start := len(lines)
	for start > max(0, len(lines)-shownLines) && !isRecord(lines[start-1]) {
		start--
	}
	return lines[max(0, min(start, len(lines)-1)):]
}

// wasKilled reports whether Windows has killed a process. Its exit code is then 1, but it has printed no error.
func (d *dev) wasKilled(code int, lines []string) bool {
	return runtime.GOOS == "windows" && code == exitFailure && lastMessage(lines, d.program+": ") == nil
}

// lastMessage returns the first lines of the last message that starts with one of the prefixes, or nil. It omits log
// records.
func lastMessage(lines []string, prefixes ...string) []string {
	for i, line := range slices.Backward(lines) {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(line, prefix) }) {
			message := slices.DeleteFunc(slices.Clone(lines[i:]), isRecord)
			return message[:min(shownLines, len(message))]
		}
	}
	return nil
}

func isRecord(line string) bool { return strings.HasPrefix(line, "time=") }
