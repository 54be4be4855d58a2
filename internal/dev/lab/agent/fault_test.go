package agent

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

type lossyMachine struct {
	machine

	enabled bool
	changes []string
}

func (m *lossyMachine) Describe() Task { return Task{ID: "task", FaultInjection: m.enabled} }

func (m *lossyMachine) DropPackets(_ context.Context, percent int, to, _ []string) error {
	m.changes = append(m.changes, fmt.Sprint(percent, to))
	return nil
}

func TestPacketLossEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const valid = `{"LossPercent":100,"Sources":["10.77.1.3","10.77.2.0/24"]}`
		m := &lossyMachine{}
		handler := Handler(m)

		for i, tt := range []struct {
			after              time.Duration
			action, body, want string
		}{
			{0, "start", valid, `400 {"Error"`}, // not enabled yet
			{4 * time.Second, "start", valid, "429"},
			{time.Second, "start", `{"LossPercent":100,"Sources":["peer"]}`, "400"},
			{5 * time.Second, "start", `{"Sources":["10.77.1.3"]}`, "400"},
			{5 * time.Second, "start", valid, `200 {"Status":"running"}`},
			{0, "status", "", `200 {"Status":"running"}`},
			{5 * time.Second, "start", valid, "409"},
			{0, "stop", "", `200 {"Status":"stopped"}`},
			{0, "status", "", `200 {"Status":"not-running"}`},
		} {
			wait.Sleep(t.Context(), tt.after)
			m.enabled = i > 0

			w, path := httptest.NewRecorder(), "/api/task-0001/fault/v1/network-packet-loss/"+tt.action
			handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(tt.body)))
			if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, tt.want) {
				t.Errorf("request %d, %s: got %s, want %s", i, tt.action, got, tt.want)
			}
		}

		if got, want := strings.Join(m.changes, ", "), "100 [10.77.1.3 10.77.2.0/24], 0 []"; got != want {
			t.Errorf("got the changes %s, want %s", got, want)
		}
	})
}
