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

// TenantHeader names the tenant of a request, NodeHeader the node that answered, and
// OwnerHeader the one that has the account, if that is another.
const (
	TenantHeader = "X-Tenant-Id"
	NodeHeader   = "X-Bank-Node"
	OwnerHeader  = "X-Bank-Owner"
)

// maxBody bounds a request body in bytes. The longest is a comment of which a client
// writes every character as \ud83d\ude00, as many do with all that is not ASCII.
const maxBody = 12*bank.MaxComment + 1<<10

// identifier is the form of account numbers and of the ids of remittances.
var identifier = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// managementPath is one that the management port of a node has.
var managementPath = regexp.MustCompile(`^/(cluster|ready|alive|startup|metrics|bootstrap|debug)(/|$)`)

// Bank is what is behind the API. Errors are those of package sharding.
type Bank interface {
	Accounts
	Statements
}

// Accounts take commands.
type Accounts interface {
	// Balance returns the statement of an account.
	Balance(ctx context.Context, tenant, accountNo string) (bank.Statement, error)
	// Deposit puts amount into an account, once for each key.
	Deposit(ctx context.Context, tenant, accountNo, key string, amount int64) (bank.Statement, error)
	// Withdraw takes amount from an account, once for each key.
	Withdraw(ctx context.Context, tenant, accountNo, key string, amount int64) (bank.Statement, error)
	// Refund gives amount back of a withdrawal, once for each withdrawal.
	Refund(ctx context.Context, tenant, accountNo, key, withdrawalID string, amount int64) (bank.Statement, error)
}

// Statements are what happened to accounts.
type Statements interface {
	// Statement returns at most limit lines of an account after a sequence number.
	Statement(ctx context.Context, tenant, accountNo string, after uint64, limit int, consistent bool) (bank.Page, error)
	// Find returns the line of an account with a transaction id.
	Find(ctx context.Context, tenant, accountNo, id string) (bank.Line, error)
	// Comment writes a comment on a line, or deletes it if the text is empty.
	Comment(ctx context.Context, tenant, accountNo, id, text string) (existed bool, err error)
}

// Remittances are transfers between two accounts.
type Remittances interface {
	// Remit begins a remittance or finds it, and waits for its end.
	Remit(ctx context.Context, tenant, id string, q bank.Remit) (bank.Remittance, error)
	// Status returns a remittance.
	Status(ctx context.Context, tenant, id string) (bank.Remittance, error)
	// Resolve passes an operator's order on.
	Resolve(ctx context.Context, tenant, id string, q bank.Resolve) (bank.Remittance, error)
}

// Config of the API.
type Config struct {
	// Bank and Remittances answer the requests. Required.
	Bank        Bank
	Remittances Remittances
	// Tenant reports whether a tenant is served. It is asked for each request, so
	// tenants may come and go. Required.
	Tenant func(ctx context.Context, name string) bool
	// Operator reports whether a request may give an operator's order. Defaults to
	// nobody.
	Operator func(r *http.Request) bool
	// Timeout bounds a request; until then commands are tried again by
	// themselves. Defaults to 10 s.
	Timeout time.Duration
	// Node that answers, for the header X-Bank-Node. Optional.
	Node func() string
	// Owner returns the node that has an account, for the header X-Bank-Owner. Optional.
	Owner func(tenant, accountNo string) string
	// Peers are the addresses of the same API on other nodes, such as
	// "http://127.0.0.1:9101", for browsers that have lost theirs. Optional.
	Peers []string
	// Management is the port that operators want who ask this API about the cluster.
	// Optional.
	Management string
	// Version and Commit of the program, for GET /version and /commit-hash.
	Version, Commit string
	// Logger for failures that clients are not told the cause of. Defaults to
	// one that discards.
	Logger *slog.Logger
}

type server struct{ cfg Config }

// New returns what makes the handler of the API for a node.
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

// routes puts the API together. The bank promised its form before package api was there, so the Mux
// gets the bank's own ids, values, answers and errors.
func (s *server) routes(n *holdfast.Node) http.Handler {
	m := api.New(n)
	m.ServeMux = http.NewServeMux() // without the document that the Mux makes
	m.Timeout, m.ID, m.Read, m.Write, m.Error = s.cfg.Timeout, entityID, s.read, write, s.fail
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
	api.HandleFunc(tenants.With(s.operators), "POST /remittance/{id}/resolve", s.resolve)
	m.HandleFunc("GET /index", text("OK"))
	m.HandleFunc("GET /version", text(s.cfg.Version))
	m.HandleFunc("GET /commit-hash", text(s.cfg.Commit))
	m.HandleFunc("GET /nodes", s.nodes)
	m.HandleFunc("GET /openapi.json", openAPI)
	page.Routes(m.ServeMux, s.cfg.Peers)
	return s.common(m)
}

// common is what all answers have: the node that gives it, and that pages of the
// same bank on other nodes may read it.
func (s *server) common(next http.Handler) http.Handler {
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

func text(line string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		_, _ = w.Write([]byte(line + "\n")) // the client has gone when this fails
	}
}

// nodes says where else the bank answers.
func (s *server) nodes(w http.ResponseWriter, r *http.Request) {
	write(w, r, http.StatusOK, struct {
		Node  string   `json:"node"`
		Peers []string `json:"peers"`
	}{s.cfg.Node(), append([]string{}, s.cfg.Peers...)})
}
