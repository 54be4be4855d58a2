package httpapi

import (
	"log/slog"
	"net/http"
)

// Handler answers as a management server of this configuration would.
func Handler(c Config) http.Handler {
	return newService(c).router()
}

func newService(c Config) *service {
	c.Logger = slog.New(slog.DiscardHandler)
	g, err := c.Access.newGuard(c.Logger)
	if err != nil {
		panic(err)
	}
	return &service{c, g}
}

// Routes are method and pattern of all routes, and whether they are guarded.
func Routes(c Config) map[string]bool {
	out := map[string]bool{}
	for _, r := range newService(c).routes() {
		out[r.method+" "+r.pattern] = r.guarded
	}
	return out
}

// For fuzzing.
var (
	ParseOrderForm  = parseOrderForm
	ParseEventTypes = parseEventTypes
)

var ParseStatus = statusNamed
