package actor

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
)

// logFilter is the log handler of a Proto.Actor system, which the library shares with the program's actors. It passes
// the program's records unchanged. It drops the library's routine records, and removes the contents of messages from
// the others.
type logFilter struct{ slog.Handler }

// Handle implements slog.Handler.
func (h logFilter) Handle(ctx context.Context, r slog.Record) error {
	frame, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
	// The name of an inlined closure starts with its caller's package, so the file is checked too.
	if !strings.HasPrefix(frame.Function, "github.com/asynkron/protoactor-go/") && !strings.Contains(frame.File, "asynkron/protoactor-go@") {
		return h.Handler.Handle(ctx, r)
	}

	requested := strings.Contains(frame.File, "/actor/middleware/")
	if r.Level < slog.LevelWarn && !requested && r.Message != "[DeadLetter]" && r.Message != "[ACTOR] Recovering" {
		return nil
	}
	redacted := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if a.Key == "message" || a.Key == "msg" {
			a = slog.String("message_type", fmt.Sprintf("%T", a.Value.Any()))
		}
		redacted.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, redacted)
}

// WithAttrs implements slog.Handler.
func (h logFilter) WithAttrs(a []slog.Attr) slog.Handler { return logFilter{h.Handler.WithAttrs(a)} }

// WithGroup implements slog.Handler.
func (h logFilter) WithGroup(name string) slog.Handler { return logFilter{h.Handler.WithGroup(name)} }
