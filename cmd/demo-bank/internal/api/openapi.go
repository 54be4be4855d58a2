package api

import (
	_ "embed" // for the document
	"net/http"
)

//go:embed openapi.json
var openAPIDocument string

// OpenAPI returns the API's OpenAPI 3.1 document as JSON.
func OpenAPI() []byte { return []byte(openAPIDocument) }

func openAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "max-age=60")
	_, _ = w.Write(OpenAPI()) // fails only if the client has disconnected
}
