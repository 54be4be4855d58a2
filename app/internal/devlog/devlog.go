// Package devlog selects the log records that a developer should see in the terminal, and formats
// them for reading. It reads the output of [log/slog.TextHandler].
package devlog

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfast-go/holdfast/problems"
)

const (
	// maxShown limits the notices between two calls of Reset.
	maxShown = 200
	// maxFrames limits the frames of a stack.
	maxFrames = 8
	library   = "github.com/holdfast-go/holdfast"
)

// entityID matches the type and ID, including a tenant, with which package sharding starts an error.
var entityID = regexp.MustCompile(`(sharding: [^/ ]+)/.*?: `)

// Filter remembers which records it has shown. The zero Filter is ready to use, and safe for concurrent use.
type Filter struct {
	mu    sync.Mutex
	shown map[string]bool
}

// Reset forgets which records have been shown. Call it after the program has changed.
func (f *Filter) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.shown)
}

// Notice returns the text to show for a line of a node's output. It returns "" if the line is not a panic,
// an error, a problem or a warning about the user's program, or if a similar one has been shown.
func (f *Filter) Notice(line string) string {
	r := parse(line)
	if !r.shouldShow() {
		return ""
	}
	frames := ownFrames(r.get("stack"))
	// Error messages often contain IDs or durations, so they count only if nothing else identifies the cause.
	message := r.cause()
	if id := r.get("entity_id"); id != "" {
		message = strings.ReplaceAll(message, "/"+id+":", ":")
	}

	message = entityID.ReplaceAllString(message, "$1: ")
	cause := cmp.Or(r.get("problem"), strings.Join(frames, ""), strings.Join(strings.FieldsFunc(message, isDigit), ""))
	key := strings.Join([]string{r.get("msg"), r.get("entity_type"), cause}, "\n")

	f.mu.Lock()
	defer f.mu.Unlock()
	if f.shown[key] || len(f.shown) > maxShown {
		return ""
	}
	if f.shown == nil {
		f.shown = map[string]bool{}
	}

	f.shown[key] = true
	if len(f.shown) > maxShown {
		return "too many different errors; the others are only in the log"
	}
	return r.format(frames)
}

func isDigit(r rune) bool { return '0' <= r && r <= '9' }

type attr struct{ key, value string }

// record is a log record, in the order of its attributes.
type record []attr

// parse returns nil if line is not a record.
func parse(line string) (r record) {
	for line != "" {
		key, rest, ok := strings.Cut(line, "=")
		if !ok || strings.Contains(key, " ") {
			return r
		}
		value, next, _ := strings.Cut(rest, " ")
		if quoted, err := strconv.QuotedPrefix(rest); err == nil && rest[0] == '"' {
			value, _ = strconv.Unquote(quoted) // QuotedPrefix has checked it
			next = strings.TrimPrefix(rest[len(quoted):], " ")
		}
		r, line = append(r, attr{key, value}), next
	}
	return r
}

func (r record) get(key string) string {
	if i := slices.IndexFunc(r, func(a attr) bool { return a.key == key }); i >= 0 {
		return r[i].value
	}
	return ""
}

func (r record) cause() string { return cmp.Or(r.get("panic"), r.get("error"), r.get("err")) }

func (r record) shouldShow() bool {
	if r.get("msg") == "problem" {
		// The dev command itself reports nodes that start, stop or hang.
		nodes := []problems.Kind{problems.NodeGone, problems.NodeSilent, problems.NodeNotReady, problems.CallsWaiting}
		return !slices.Contains(nodes, problems.Kind(r.get("problem")))
	}
	if r.get("steps") != "" && strings.HasPrefix(r.get("msg"), "shutdown ") {
		return true // it explains why a node takes long to stop
	}
	if r.get("msg") == "journal is not available yet" {
		return true // it explains why a node takes long to start
	}
	if r.get("stack") == "" && strings.Contains(r.cause(), "user code panicked") {
		return false // the entity's own record has the stack
	}
	return r.get("level") == "ERROR" || (r.get("level") == "WARN" && r.get("entity_type")+r.get("route")+r.get("stack") != "")
}

func (r record) format(frames []string) string {
	if r.get("msg") == "problem" {
		return escapeControls(r.get("what")) + "\n  " + escapeControls(r.get("do"))
	}
	var details []string
	for _, a := range r {
		if !slices.Contains([]string{"time", "level", "msg", "node", "cluster", "stack", "panic", "error", "err"}, a.key) {
			details = append(details, a.key+"="+a.value)
		}
	}

	lines := []string{r.get("msg")}
	if cause := r.cause(); cause != "" {
		lines[0] += ": " + cause
	}
	if len(details) > 0 {
		lines = append(lines, strings.Join(details, " "))
	}

	lines = append(lines, frames...)
	for i := range lines {
		lines[i] = escapeControls(lines[i])
	}
	return strings.Join(lines, "\n  ")
}

// escapeControls escapes control characters, because messages can contain data from requests.
func escapeControls(s string) string {
	var b strings.Builder
	for _, r := range s {
		if strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

// ownFrames returns the frames from the panic to the first one in Holdfast that has called the user's code.
func ownFrames(stack string) (frames []string) {
	if i := strings.LastIndex(stack, "\npanic("); i >= 0 {
		stack = stack[i:]
	}
	lines := strings.Split(stack, "\n")
	for i := 1; i+1 < len(lines) && len(frames) < maxFrames; i += 2 {
		function := lines[i][:max(0, strings.LastIndex(lines[i], "("))]
		file, _, _ := strings.Cut(strings.TrimSpace(lines[i+1]), " +0x")
		switch {
		case function == "panic", strings.HasPrefix(function, "runtime"):
		case !isLibrary(function):
			frames = append(frames, "at "+path.Base(function)+" ("+file+")")
		case len(frames) > 0:
			return frames
		}
	}
	return frames
}

func isLibrary(function string) bool {
	rest, ok := strings.CutPrefix(function, library)
	return ok && !strings.HasPrefix(rest, "/cmd/") && !strings.HasPrefix(rest, "/examples/")
}
