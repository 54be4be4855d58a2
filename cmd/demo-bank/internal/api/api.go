package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/page"
	"github.com/holdfast-go/holdfast/httpapi"
)

// TenantHeader identifies the tenant of a request. NodeHeader identifies the node that responded. OwnerHeader
// identifies the node that owns the account, if it is a different one.
const (
	TenantHeader = "X-Tenant-Id"
	NodeHeader   = "X-Bank-Node"
	OwnerHeader  = "X-Bank-Owner"
)

// maxBody limits the size of a request body in bytes. It allows for the longest comment with every character
// escaped like \ud83d\ude00, because many clients escape all non-ASCII text.
const maxBody = 12*bank.MaxComment + 1<<10

// identifier matches account numbers and remittance IDs.
var identifier = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// managementPath matches the paths that belong to the management port.
var managementPath = regexp.MustCompile(`^/(cluster|ready|alive|startup|metrics|bootstrap|debug)(/|$)`)

// Bank is the backend of the API. Its methods return the errors of package sharding.
type Bank interface {
	Accounts
	Statements
}

// Accounts reads and changes balances.
type Accounts interface {
	// Balance returns the statement of an account.
	Balance(ctx context.Context, tenant, accountNo string) (bank.Statement, error)
	// Deposit puts amount into an account, once for each key.
	Deposit(ctx context.Context, tenant, accountNo, key string, amount int64) (bank.Statement, error)
	// Withdraw takes amount from an account, once for each key.
	Withdraw(ctx context.Context, tenant, accountNo, key string, amount int64) (bank.Statement, error)
	// Refund returns amount of a withdrawal to the account. Each withdrawal can be refunded once.
	Refund(ctx context.Context, tenant, accountNo, key, withdrawalID string, amount int64) (bank.Statement, error)
}

// Statements provides the transaction history of accounts.
type Statements interface {
	// Statement returns at most limit lines of an account after a sequence number.
	Statement(ctx context.Context, tenant, accountNo string, after uint64, limit int, consistent bool) (bank.Page, error)
	// Find returns the statement line with the given transaction ID.
	Find(ctx context.Context, tenant, accountNo, id string) (bank.Line, error)
	// Comment writes a comment on a line, or deletes it if the text is empty.
	Comment(ctx context.Context, tenant, accountNo, id, text string) (existed bool, err error)
}

// Remittances are transfers between two accounts.
type Remittances interface {
	// Remit starts a remittance unless it already exists, and waits for it to finish.
	Remit(ctx context.Context, tenant, id string, q bank.Remit) (bank.Remittance, error)
	// Status returns a remittance.
	Status(ctx context.Context, tenant, id string) (bank.Remittance, error)
	// Resolve applies an admin operation to a remittance.
	Resolve(ctx context.Context, tenant, id string, q bank.Resolve) (bank.Remittance, error)
}

// Config configures the API.
type Config struct {
	// Bank and Remittances execute the requests. Required.
	Bank        Bank
	Remittances Remittances
	// Tenant reports whether a tenant is served. It is called for each request, so the set of tenants can change
	// at run time. Required.
	Tenant func(ctx context.Context, name string) bool
	// Operator reports whether a request may perform admin operations. By default, none may.
	Operator func(r *http.Request) bool
	// Timeout limits the duration of a request, including automatic retries. Defaults to 10 s.
	Timeout time.Duration
	// Node returns the ID of this node, for the header X-Bank-Node. Optional.
	Node func() string
	// Owner returns the node that owns an account, for the header X-Bank-Owner. Optional.
	Owner func(tenant, accountNo string) string
	// Peers are the addresses of this API on other nodes, such as "http://127.0.0.1:9101". Browsers fail over to
	// them. Optional.
	Peers []string
	// Management is the management port. It appears in the error for a management request that was sent to this
	// API by mistake. Optional.
	Management string
	// Version and Commit are served at GET /version and /commit-hash.
	Version, Commit string
	// Logger receives the errors whose cause is hidden from clients. By default they are discarded.
	Logger *slog.Logger
}

type server struct{ cfg Config }

// New validates cfg, and returns a function that creates the API's handler for a node.
func New(cfg Config) (func(n *holdfast.Node) http.Handler, error) {
	if cfg.Timeout == 0 {
		cfg.Timeout = 10 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Operator == nil {
		cfg.Operator = func(*http.Request) bool { return false }
	}
	if cfg.Node == nil {
		cfg.Node = func() string { return "" }
	}
	if cfg.Owner == nil {
		cfg.Owner = func(string, string) string { return "" }
	}

	var errs []error
	if cfg.Bank == nil || cfg.Remittances == nil {
		errs = append(errs, errors.New("api: Bank and Remittances are required"))
	}
	if cfg.Tenant == nil {
		errs = append(errs, errors.New("api: Tenant is required"))
	}
	if cfg.Timeout < 0 {
		errs = append(errs, fmt.Errorf("api: Timeout is %v: it must be positive", cfg.Timeout))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return (&server{cfg: cfg}).routes, nil
}

// routes returns the API's handler. The bank's HTTP contract is older than package api, so it replaces the
// Mux's decoding, encoding and errors. A new service should keep the defaults.
func (s *server) routes(n *holdfast.Node) http.Handler {
	m := api.New(n)
	m.ServeMux = http.NewServeMux() // removes the generated OpenAPI document
	m.Timeout, m.ID, m.Read, m.Write, m.Error = s.cfg.Timeout, entityID, s.read, writeResponse, s.writeError
	m.Origins.AddInsecureBypassPattern("/") // a page of another site cannot send TenantHeader
	tenants := m.WithOptions(api.Options{}) // a derived Mux, so that the page and /index need no tenant
	tenants.Caller = s.caller
	reads := tenants.WithOptions(api.Options{WriteHidesNothing: true})

	api.HandleFunc(reads, "GET /accounts/{no}", s.balance)
	api.HandleFunc(tenants, "POST /accounts/{no}/deposit", command(s.cfg.Bank.Deposit))
	api.HandleFunc(tenants, "POST /accounts/{no}/withdraw", command(s.cfg.Bank.Withdraw))
	api.HandleFunc(tenants, "PUT /accounts/{no}/refund", s.refund)
	api.HandleFunc(reads, "GET /accounts/{no}/transactions", s.statement)
	api.HandleFunc(reads, "GET /accounts/{no}/transactions/{tx}", s.transaction)
	api.HandleFunc(tenants, "PUT /accounts/{no}/transactions/{tx}/comment", s.putComment)
	api.HandleFunc(tenants, "DELETE /accounts/{no}/transactions/{tx}/comment", s.deleteComment)
	api.HandleFunc(tenants, "PUT /remittance/{id}", s.remit)
	api.HandleFunc(reads, "GET /remittance/{id}", s.remittance)
	api.HandleFunc(tenants.With(s.requireOperator), "POST /remittance/{id}/resolve", s.resolve)

	m.HandleFunc("GET /index", textHandler("OK"))
	m.HandleFunc("GET /version", textHandler(s.cfg.Version))
	m.HandleFunc("GET /commit-hash", textHandler(s.cfg.Commit))
	m.HandleFunc("GET /nodes", s.listNodes)
	m.HandleFunc("GET /openapi.json", openAPI)
	page.Routes(m.ServeMux, s.cfg.Peers)
	return s.withCommonHeaders(m)
}

// withCommonHeaders sets the headers that all responses share, and allows cross-origin requests from the bank's page on
// other nodes.
func (s *server) withCommonHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		if node := s.cfg.Node(); node != "" {
			h.Set(NodeHeader, node)
		}
		h.Set("X-Content-Type-Options", "nosniff")
		origin := r.Header.Get("Origin")
		if len(s.cfg.Peers) > 0 {
			h.Add("Vary", "Origin")
		}

		if origin != "" && slices.Contains(s.cfg.Peers, origin) {
			h.Set("Access-Control-Allow-Origin", origin)
			h.Set("Access-Control-Expose-Headers", NodeHeader)
			if r.Method == http.MethodOptions {
				h.Set("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE")
				h.Set("Access-Control-Allow-Headers", "Content-Type, "+httpapi.IdempotencyHeader+", "+TenantHeader)
				h.Set("Access-Control-Max-Age", "600")
				w.WriteHeader(http.StatusNoContent)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

func textHandler(line string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		_, _ = w.Write([]byte(line + "\n")) // fails only if the client has disconnected
	}
}

// listNodes lists the addresses of the other nodes.
func (s *server) listNodes(w http.ResponseWriter, r *http.Request) {
	writeResponse(w, r, http.StatusOK, struct {
		Node  string   `json:"node"`
		Peers []string `json:"peers"`
	}{s.cfg.Node(), append([]string{}, s.cfg.Peers...)})
}
