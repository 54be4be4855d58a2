package holdfast

import (
	"context"
	"log/slog"
)

// readyMessage is logged when a node has started.
const readyMessage = "node is ready"

// logReady logs readyMessage, with the settings that should be the same on all nodes.
func (n *Node) logReady(ctx context.Context) {
	attrs := []slog.Attr{
		slog.String("addr", n.Self().Addr), slog.String("management", n.ManagementAddr()), slog.Uint64("generation", n.View().Generation),
		slog.String("lease", n.cfg.describeLease()),
	}
	if retention := n.store.Retention(); retention > 0 {
		attrs = append(attrs, slog.String("retention", retention.String()))
	}
	n.cfg.Logger.LogAttrs(ctx, slog.LevelInfo, readyMessage, attrs...)
}

// describeLease returns the duration of the lease in the store for readyMessage, or "none".
func (c Config) describeLease() string {
	if c.Journal == nil || c.Timing.Lease < 0 {
		return "none"
	}
	return c.Timing.Lease.String()
}

// brief is the log handler used when Config.Logger is nil. It lowers every Info
// record except readyMessage to Debug.
type brief struct{ slog.Handler }

// Handle implements slog.Handler.
func (h brief) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelInfo && r.Message != readyMessage {
		r.Level = slog.LevelDebug
		if !h.Enabled(ctx, r.Level) {
			return nil
		}
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h brief) WithAttrs(attrs []slog.Attr) slog.Handler { return brief{h.Handler.WithAttrs(attrs)} }

// WithGroup implements slog.Handler.
func (h brief) WithGroup(name string) slog.Handler { return brief{h.Handler.WithGroup(name)} }

// restoreInfo returns l without the brief handler, for the records of the program's own actors.
func restoreInfo(l *slog.Logger) *slog.Logger {
	if b, ok := l.Handler().(brief); ok {
		return slog.New(b.Handler)
	}
	return l
}
