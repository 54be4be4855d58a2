package safeurl_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/safeurl"
)

func TestLoggerRedactsEveryAttribute(t *testing.T) {
	err := fmt.Errorf("notify: %w", &url.Error{Op: "Post", URL: "https://chat.test/SECRET", Err: io.EOF})
	var out strings.Builder
	log := safeurl.Logger(slog.New(slog.NewJSONHandler(&out, nil))).With(slog.Any("cause", err)).WithGroup("g")
	log.LogAttrs(t.Context(), slog.LevelError, err.Error(), //nolint:sloglint // net/http logs such messages
		slog.Any("error", err), slog.String("text", err.Error()), slog.Any("panic", []error{err}), slog.Group("inner", slog.Any("error", err)),
		slog.Any("nil", (*url.Error)(nil)), slog.String("id", `a "b/c"`), slog.Int("n", 1))

	got := out.String()
	if strings.Contains(got, "SECRET") || strings.Count(got, `\"https://chat.test\": EOF`) != 6 || !strings.Contains(got, `"id":"a \"b/c\"","n":1`) {
		t.Errorf("got %s, want six errors with only the host, and the other values unchanged", got)
	}
}
