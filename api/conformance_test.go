//go:build openapi

package api_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// These tests check the document with third-party tools. The CI step openapi installs them.

type Address struct {
	City     string     `json:"city" required:"true" minLength:"1" maxLength:"40"`
	Position [2]float64 `json:"position,omitzero"`
}

type Position struct {
	SKU    string  `json:"sku" required:"true" pattern:"^[a-z]{1,8}$"`
	Pieces uint16  `json:"pieces" minimum:"1"`
	Price  float64 `json:"price"`
}

type Stamp struct {
	Due time.Time `json:"due"`
}

type Category struct {
	Name     string     `json:"name"`
	Children []Category `json:"children,omitempty"`
}

type Invoice struct {
	Stamp

	Author    string            `json:"author" caller:"user"`
	Number    int64             `json:"number,string"`
	State     string            `json:"state" required:"true" enum:"draft,sent" doc:"Drafts are not visible to the customer."`
	Address   *Address          `json:"address,omitempty"`
	Positions []Position        `json:"positions" maxItems:"5"`
	Labels    map[string]string `json:"labels,omitempty"`
	ByYear    map[int]int32     `json:"byYear,omitempty"`
	Category  Category          `json:"category,omitzero"`
	Scan      []byte            `json:"scan,omitempty"`
	Extra     json.RawMessage   `json:"extra,omitempty"`
	Urgent    *bool             `json:"urgent"`
	Term      time.Duration     `json:"term"`
}

type InvoiceQuery struct {
	Limit  int      `json:"limit" required:"true" minimum:"1" maximum:"100"`
	States []string `json:"state" enum:"draft,sent"`
	Text   string   `json:"text"`
}

type Listing struct {
	Limit    int       `json:"limit"`
	Invoices []Invoice `json:"invoices"`
	Next     *string   `json:"next"`
}

type Created struct {
	ID string `json:"id"`
}

func invoicing(t *testing.T) site {
	t.Helper()
	errNoInvoice := sharding.Reject("no-such-invoice")
	invoices := persistence.NewState[Invoice]("invoice")
	save := persistence.Update(invoices, "save", func(_, v Invoice) (Invoice, error) { return v, nil }, func(v Invoice) Invoice { return v })
	remove := persistence.Update(invoices, "remove", func(Invoice, struct{}) (Invoice, error) { return Invoice{}, nil }, func(Invoice) struct{} { return struct{}{} })
	load := persistence.Query(invoices, "load", func(v Invoice, _ struct{}) (Invoice, error) {
		if v.State == "" {
			return v, errNoInvoice
		}
		return v, nil
	})
	shipments := workflow.New("shipment", func(_ context.Context, _ *workflow.Run, a Address) (Created, error) { return Created{a.City}, nil })
	m := quietMux(nodeWith(t, nil, invoices, shipments, pages))
	m.Title, m.Security = "Invoicing", api.Security{Scheme: "Bearer"}
	m.Caller = func(r *http.Request) (api.Caller, error) {
		if api.BearerToken(r) != "token" {
			return api.Caller{}, nil
		}
		return api.Caller{Tenant: "north", User: "anna"}, nil
	}
	m.Status(http.StatusNotFound, errNoInvoice)
	m.Status(http.StatusPreconditionFailed, errStale)
	api.Handle(m, "PUT /invoices/{id}", save)
	api.Handle(m, "GET /invoices/{id}", load)
	api.Handle(m, "DELETE /invoices/{id}", remove)
	api.HandleFunc(m.WithOptions(api.Options{Summary: "Create an invoice", Location: "/invoices/{id}"}), "POST /invoices",
		func(ctx context.Context, r sharding.Router, _ string, v Invoice) (Created, error) {
			id := rand.Text()
			_, err := save.Ask(ctx, r, api.CallerOf(ctx).Scope(id), v)
			return Created{id}, err
		})
	api.HandleFunc(m, "GET /invoices", func(_ context.Context, _ sharding.Router, _ string, q InvoiceQuery) (Listing, error) {
		return Listing{Limit: q.Limit}, nil
	})
	api.HandleFunc(m.Public(), "PUT /prices/{sku}", same[*Position])
	api.Handle(m, "GET /pages/{id}", readPage)
	api.Handle(m, "PUT /pages/{id}", editPage)
	api.Workflow(m, "/shipments/{id}", shipments)
	api.Webhook(m, "POST /shipments/{id}/payments", shipments, payment)
	return newSite(t, m, false)
}

// runTool runs a script in a copy of testdata/clients that also has the service's openapi.json.
func runTool(t *testing.T, script string) {
	t.Helper()
	s, dir := invoicing(t), t.TempDir()
	_, doc := s.first("GET", "/openapi.json", "")
	err := os.CopyFS(dir, os.DirFS("testdata/clients"))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "openapi.json"), []byte(doc), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "SERVICE="+s.URL)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

func TestSchemathesis(t *testing.T) {
	runTool(t, `SCHEMATHESIS_HOOKS=hooks.py schemathesis run openapi.json --url "$SERVICE" --checks all -H 'Authorization: Bearer token' --max-examples "${EXAMPLES:-100}" --no-color`)
}

func TestTypeScriptClient(t *testing.T) {
	runTool(t, `npm init -y >/dev/null
npm pkg set type=module
npm install --silent --no-audit --no-fund openapi-fetch@0.17 openapi-typescript@7 typescript@5
npx openapi-typescript openapi.json -o service.ts
npx tsc --strict --target es2022 --module esnext --moduleResolution bundler client.ts
node client.js`)
}

func TestPythonClient(t *testing.T) {
	runTool(t, `openapi-python-client generate --path openapi.json --meta none --output-path invoicing --fail-on-warning
python client.py`)
}

func TestGoClient(t *testing.T) {
	runTool(t, `oapi-codegen -generate types,client -package main openapi.json >generated.go
go mod init client
go get github.com/oapi-codegen/runtime@v1.9.1
go mod tidy
go run .`)
}
