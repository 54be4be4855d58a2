package httpapi

import (
	_ "embed" // for the document
	"net/http"
)

//go:embed openapi.json
var openAPIDocument string

// OpenAPI returns the description of the management API, OpenAPI 3.1 in JSON.
func OpenAPI() []byte { return []byte(openAPIDocument) }

// handleOpenAPI handles GET /openapi.json.
func (s *service) handleOpenAPI(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "max-age=60")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(OpenAPI()) // fails only if the client has disconnected
	return nil
}
