package api_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

var errSecretURL = &url.Error{Op: "Post", URL: "https://chat.test/SECRET", Err: errors.New("no route")}

// urlLog is a log that can be read while a server writes it.
type urlLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *urlLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *urlLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// wantOnlyHost waits for a message, and checks that the log has the host of errSecretURL, but not its path.
func (l *urlLog) wantOnlyHost(t *testing.T, message string) {
	t.Helper()
	waittest.Until(t, "the message "+message, func() bool { return strings.Contains(l.String(), message) })
	if got := l.String(); strings.Contains(got, "SECRET") || !strings.Contains(got, "chat.test") {
		t.Errorf("got the log %s, want only the host", got)
	}
}

func TestFailedStreamLogsNoPath(t *testing.T) {
	var log urlLog
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	api.HandleFunc(m, "GET /x/{id}", func(ctx context.Context, r sharding.Router, id string, q struct{}) (string, error) {
		text, err := readNote.Ask(ctx, r, id, q)
		if text != "" {
			return "", errSecretURL
		}
		return text, err
	})

	f := newSite(t, m, false).follow("/x/a")
	f.want(`""`)
	write(t, n, "a", "fail")
	f.wantProblem(`"status":500`)
	log.wantOnlyHost(t, "stream failed")
}

func TestFailedEventFunctionLogsNoPath(t *testing.T) {
	var log urlLog
	n := nodeWith(t, nil, notes)
	m := quietMux(n)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	api.Follow(m, "GET /x/{id}", api.Events(notes,
		func(text string) any { return text },
		func(persistence.Recorded[string]) any { panic(errSecretURL) }))

	f := newSite(t, m, false).follow("/x/a")
	f.want(`state ""`)
	write(t, n, "a", "fail")
	if got := f.next(); !strings.HasPrefix(got, "problem ") || strings.Contains(got, "SECRET") {
		t.Errorf("got %s, want a problem without the path", got)
	}
	log.wantOnlyHost(t, "event cannot be sent")
}

func TestFailedSocketLogsNoPath(t *testing.T) {
	var log urlLog
	m := newMux(t)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	api.Socket(m, "GET /x/{id}", api.SocketConfig[struct{}, []byte, []byte]{
		Receive: func(context.Context, sharding.Router, string, struct{}, []byte) (*[]byte, error) {
			return nil, errSecretURL
		},
	})

	conn, _, err := websocket.Dial(t.Context(), newSite(t, m, false).URL+"/x/a", nil) //nolint:bodyclose // Dial does
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow() //nolint:errcheck // the server closes it first
	if err := conn.Write(t.Context(), websocket.MessageBinary, []byte("fail")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := conn.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusInternalError {
		t.Fatalf("got %v, want the status 1011", err)
	}
	log.wantOnlyHost(t, "socket failed")
}

func TestFailedCallerLogsNoPath(t *testing.T) {
	var log urlLog
	m := newMux(t)
	m.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{}, errSecretURL }
	api.HandleFunc(m, "POST /notices", func(context.Context, sharding.Router, string, struct{}) (int, error) { return 0, nil })

	record(t.Context(), m, http.MethodPost, "/notices", "")
	log.wantOnlyHost(t, "request not authenticated")
}
