package workflowtest

import (
	"context"
	"fmt"
	"log/slog"
)

// mismatchHandler is a log handler that fails the test when a workflow is blocked because its
// function does not do the same again.
type mismatchHandler struct{ k *Kit }

// Enabled implements slog.Handler.
func (m *mismatchHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

// Handle implements slog.Handler.
func (m *mismatchHandler) Handle(_ context.Context, r slog.Record) error {
	values := map[string]string{}
	r.Attrs(func(a slog.Attr) bool {
		values[a.Key] = a.Value.String()
		return true
	})
	if values["fits"] != "false" {
		return nil
	}

	text := fmt.Sprintf("workflow %s/%s is blocked: %s", values["entity_type"], values["entity_id"], values["reason"])
	m.k.mu.Lock()
	first := m.k.mismatch == ""
	if first {
		m.k.mismatch = text
	}
	m.k.mu.Unlock()
	if first {
		m.k.Error(text)
	}
	return nil
}

// WithAttrs implements slog.Handler.
func (m *mismatchHandler) WithAttrs([]slog.Attr) slog.Handler { return m }

// WithGroup implements slog.Handler.
func (m *mismatchHandler) WithGroup(string) slog.Handler { return m }
