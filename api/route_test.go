package api_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestRouteWarnings(t *testing.T) {
	for _, strict := range []bool{false, true} {
		holdfasttest.Run(t, holdfasttest.Config{
			Runs: 1, Nodes: 1, Entities: []sharding.Entity{pagers}, Configure: func(_ int, c *holdfast.Config) { c.StrictTenants = strict },
		}, func(c *holdfasttest.Cluster) {
			for _, tt := range []struct {
				pattern, tenant  string
				atStartup, later int
			}{{"POST /{tenant}/{id}", "acme", 1, 1}, {"POST /acme/{id}", "acme", 0, 1}, {"POST /acme/{id}", "", 0, 0}} {
				var log strings.Builder
				m := api.New(c.Node(0))
				m.Logger = slog.New(slog.NewTextHandler(&log, nil))
				m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: tt.tenant, User: "ann"}, nil }
				api.Handle(m, tt.pattern, changePager)
				atStartup := strings.Count(log.String(), "level=WARN")
				m.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(c.Context(), http.MethodPost, "/acme/1", strings.NewReader("{}")))
				if strict {
					tt.atStartup, tt.later = 0, 0
				}
				if atStartup != tt.atStartup || strings.Count(log.String(), "StrictTenants") != tt.later {
					c.Errorf("%+v with StrictTenants %v: got %d warnings at startup, and the log %q", tt, strict, atStartup, log.String())
				}

				api.Handle(m, "PUT /locks/{id}", sharding.Handle(sharding.NewType[int]("lock"), "open", func(*int, int) (int, error) { return 0, nil }))
				if strings.Count(log.String(), "Config.Entities") != 1 || !strings.Contains(log.String(), "entity_type=lock") {
					c.Errorf("got the log %q, want one warning about the type lock", log.String())
				}
			}
		})
	}
}
