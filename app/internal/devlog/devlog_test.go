package devlog

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func line(level slog.Level, msg string, args ...any) string {
	var b strings.Builder
	slog.New(slog.NewTextHandler(&b, nil)).Log(nil, level, msg, args...) //nolint:sloglint,staticcheck // any record will do
	return strings.TrimSuffix(b.String(), "\n")
}

const stack = `goroutine 7 [running]:
runtime/debug.Stack()
	/go/src/runtime/debug/stack.go:26 +0x5e
github.com/holdfast-go/holdfast/sharding.(*entity).guard.func1()
	/holdfast/sharding/entity.go:576 +0x1
panic({0x1, 0x2})
	/go/src/runtime/panic.go:860 +0x13a
example.com/shop/cart.(*Cart).total(0x0)
	/shop/cart/cart.go:12 +0x1d
main.init.func1({0x3})
	/shop/main.go:30 +0x25
github.com/holdfast-go/holdfast/persistence.Query[...].func1()
	/holdfast/persistence/type.go:1 +0x1
github.com/asynkron/protoactor-go/actor.run()
	/actor.go:1 +0x1
`

func TestNotices(t *testing.T) {
	var f Filter
	for i, tt := range []struct{ line, want string }{
		{"an ordinary line", ""},
		{line(slog.LevelInfo, "node is ready"), ""},
		{line(slog.LevelWarn, "lane cannot connect, retrying", "error", "refused"), ""},
		{
			line(slog.LevelError, "handler panicked", "entity_id", "a", "error", "index 3", "stack", stack),
			"handler panicked: index 3\n  entity_id=a\n  at cart.(*Cart).total (/shop/cart/cart.go:12)\n  at main.init.func1 (/shop/main.go:30)",
		},
		{line(slog.LevelError, "handler panicked", "entity_id", "b", "error", "another text", "stack", stack), ""},
		{line(slog.LevelError, "request failed", "error", "user code panicked: index 3"), ""},
		{line(slog.LevelError, "request failed", "error", "order 1 is \"lost\"\x1b[2J"), `request failed: order 1 is "lost"\x1b[2J`},
		{line(slog.LevelError, "request failed", "error", "order 22 is \"lost\"\x1b[2J"), ""},
		{line(slog.LevelError, "request failed", "error", "no mail server"), "request failed: no mail server"},
		{line(slog.LevelError, "request failed", "error", "sharding: cart/acme/a: failed: no prices"), "request failed: sharding: cart/acme/a: failed: no prices"},
		{line(slog.LevelError, "request failed", "error", "sharding: cart/globex/b: failed: no prices"), ""},
		{line(slog.LevelError, "request failed", "error", "sharding: cart/acme/a: failed: no stock"), "request failed: sharding: cart/acme/a: failed: no stock"},
		{line(slog.LevelError, "request failed", "error", "sharding: order/acme/a: failed: no stock"), "request failed: sharding: order/acme/a: failed: no stock"},
		{line(slog.LevelWarn, "reminder failed, retrying", "entity_type", "cart"), "reminder failed, retrying\n  entity_type=cart"},
		{line(slog.LevelWarn, "problem", "problem", "view-failing", "what", "A view fails.", "do", "Fix it."), "A view fails.\n  Fix it."},
		{line(slog.LevelWarn, "problem", "problem", "view-failing", "what", "A view fails, says another node."), ""},
		{line(slog.LevelWarn, "problem", "problem", "node-gone"), ""},
		{line(slog.LevelWarn, "journal is not available yet", "error", "refused"), "journal is not available yet: refused"},
		{line(slog.LevelWarn, "journal is not available yet", "error", "refused"), ""},
		{line(slog.LevelInfo, "shutdown waits for steps of workflows", "steps", "job/7"), "shutdown waits for steps of workflows\n  steps=job/7"},
	} {
		if got := f.Notice(tt.line); got != tt.want {
			t.Errorf("line %d: got %q, want %q", i, got, tt.want)
		}
	}

	f.Reset()
	if f.Notice(line(slog.LevelError, "request failed", "error", "no mail server")) == "" {
		t.Error("got no notice after Reset")
	}
}

func TestNoticesAreLimited(t *testing.T) {
	var f Filter
	var shown []string
	for i := range 2 * maxShown {
		if notice := f.Notice(line(slog.LevelError, fmt.Sprint("error ", i))); notice != "" {
			shown = append(shown, notice)
		}
	}
	if len(shown) != maxShown+1 || !strings.Contains(shown[maxShown], "only in the log") {
		t.Errorf("got %d notices, want %d and a last one that refers to the log", len(shown), maxShown)
	}
}

func FuzzNotice(f *testing.F) {
	f.Add("text", stack)
	f.Fuzz(func(t *testing.T, text, stack string) {
		if got := parse(line(slog.LevelError, "failed", "error", text)).get("error"); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
		for _, l := range []string{text, line(slog.LevelError, text, "stack", stack)} {
			if got := new(Filter).Notice(l); strings.ContainsAny(got, "\x1b\r") {
				t.Errorf("got control characters in %q", got)
			}
		}
	})
}
