package httpapi_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestOpenAPIDocumentIsValid(t *testing.T) {
	slowtest.Skip(t)
	if _, err := openapicheck.Parse(httpapi.OpenAPI()); err != nil {
		t.Error(err)
	}
	for _, wrong := range [][2]string{
		{`"3.1.0"`, `"3.0.0"`},
		{"#/components/schemas/Report", "#/components/schemas/Rapport"},
		{`"type": "integer"`, `"type": "int"`},
		{`"#/components/parameters/node"`, `"#/components/parameters/dryRun"`},
		{`"operationId": "members",`, ``},
	} {
		if _, err := openapicheck.Parse(bytes.Replace(httpapi.OpenAPI(), []byte(wrong[0]), []byte(wrong[1]), 1)); err == nil {
			t.Errorf("with %s for %s nothing is found", wrong[1], wrong[0])
		}
	}
}

func TestOpenAPIMatchesRoutes(t *testing.T) {
	var doc struct {
		Paths map[string]map[string]struct {
			Security  []map[string][]string     `json:"security"`
			Responses map[string]map[string]any `json:"responses"`
			ID        string                    `json:"operationId"`
		} `json:"paths"`
	}
	if err := json.Unmarshal(httpapi.OpenAPI(), &doc); err != nil {
		t.Fatal(err)
	}

	routes := httpapi.Routes(httpapi.Config{Health: httpapi.NewHealth(httpapi.HealthConfig{}), SeedNodes: http.NotFoundHandler()})
	ids := map[string]bool{}
	for path, methods := range doc.Paths {
		for method, operation := range methods {
			name := strings.ToUpper(method) + " " + path
			guarded, ok := routes[name]
			if !ok {
				t.Errorf("%s is in the document and is not a route", name)
				continue
			}

			delete(routes, name)
			if documented := len(operation.Security) > 0; documented != guarded {
				t.Errorf("%s: the document says guarded %v, the route %v", name, documented, guarded)
			}
			for _, status := range []string{"401", "403"} {
				if _, ok := operation.Responses[status]; ok != guarded {
					t.Errorf("%s: the document has %s: %v, guarded is %v", name, status, ok, guarded)
				}
			}

			if operation.ID == "" || ids[operation.ID] {
				t.Errorf("%s has no operation id of its own: %q", name, operation.ID)
			}
			ids[operation.ID] = true
		}
	}

	if len(routes) > 0 {
		t.Errorf("routes that are not in the document: %v", slices.Sorted(maps.Keys(routes)))
	}
}
