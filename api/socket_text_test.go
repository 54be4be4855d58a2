package api_test

import (
	"context"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestSocketTextIsValidUTF8(t *testing.T) {
	runSockets(t, nil, func(m *api.Mux) {
		api.Socket(m, "GET /previews/{id}", api.SocketConfig[int, string, string]{
			Receive: func(_ context.Context, _ sharding.Router, _ string, _ int, text string) (*string, error) {
				return new(text[:3]), nil
			},
		})
	}, func(p *paging, _ *prometheus.Registry) {
		p.open("/previews/1").send("Zoë").send("éa").want("Zo\ufffd", "éa")
	})
}
