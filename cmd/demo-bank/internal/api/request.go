package api

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

const (
	badAccountNo        = "an account number is 1 to 64 letters, digits, - or _"
	withdrawalParameter = "withdrawalTransactionId"
)

// caller identifies the tenant of a request. A real bank would check credentials here.
func (s *server) caller(r *http.Request) (api.Caller, error) {
	tenant := r.Header.Get(TenantHeader)
	if values := r.Header.Values(TenantHeader); len(values) > 1 || !s.cfg.Tenant(r.Context(), tenant) {
		return api.Caller{}, &httpapi.Problem{Status: http.StatusBadRequest, Code: "unknown-tenant", Field: TenantHeader, Detail: fmt.Sprintf("header %s is %.100q: name a tenant of this bank", TenantHeader, tenant)}
	}
	return api.Caller{Tenant: tenant}, nil
}

// entityID returns the account number or remittance ID in the path. The Mux adds the tenant.
func entityID(r *http.Request) (string, error) {
	no, id := r.PathValue("no"), r.PathValue("id")
	switch {
	case id != "" && !identifier.MatchString(id):
		return "", unprocessable("remittance-id", "", "the id of a remittance is 1 to 64 letters, digits, - or _")
	case id == "" && !identifier.MatchString(no):
		return "", unprocessable("account-number", "", badAccountNo)
	}
	// A route has only one of the two wildcards.
	return no + id, nil
}

// read decodes a request into q. It also sets OwnerHeader, so that the client can send later requests directly
// to the account's node.
func (s *server) read(w http.ResponseWriter, r *http.Request, q any) error {
	if no := r.PathValue("no"); no != "" {
		if owner := s.cfg.Owner(api.CallerOf(r.Context()).Tenant, no); owner != "" && owner != s.cfg.Node() {
			w.Header().Set(OwnerHeader, owner)
		}
	}
	own, ok := q.(interface {
		read(w http.ResponseWriter, r *http.Request) error
	})
	if ok {
		if err := own.read(w, r); err != nil {
			return err
		}
	}
	r.Header.Del(httpapi.IdempotencyHeader) // the bank uses the key as its command ID, so the Mux must not handle it
	return nil
}

// writeResponse sends a response as one line of JSON. The status and headers depend on the type of answer.
func writeResponse(w http.ResponseWriter, r *http.Request, status int, answer any) {
	h := w.Header()
	switch v := answer.(type) {
	case struct{}:
		w.WriteHeader(http.StatusNoContent)
		return
	case commented:
		status = http.StatusCreated
		if v {
			status = http.StatusNoContent
		}
		w.WriteHeader(status)
		return
	case statementPage:
		if v.Behind != nil {
			h.Set(BehindHeader, strconv.FormatUint(*v.Behind, 10))
		}
	case remittance:
		if r.Method == http.MethodPut && v.Status != string(bank.Succeeded) {
			status = http.StatusAccepted
			h.Set("Location", "/remittance/"+v.RemittanceID)
			h.Set("Retry-After", "1")
		}
	}
	httpapi.WriteJSON(w, status, answer)
	_, _ = w.Write([]byte{'\n'}) // fails only if the client has disconnected
}

func checkTransaction(id, field string) error {
	if id == "" || len(id) > httpapi.MaxIdempotencyKey {
		return unprocessable("transaction-id", field, fmt.Sprintf("a transaction id has 1 to %d bytes", httpapi.MaxIdempotencyKey))
	}
	for _, c := range id {
		if c < ' ' || c > '~' {
			return unprocessable("transaction-id", field, "a transaction id is printable ASCII")
		}
	}
	return nil
}

// idempotencyKey returns the client's key for a command, which is required.
func idempotencyKey(r *http.Request) (string, error) {
	key, err := httpapi.IdempotencyKey(r)
	p, bad := errors.AsType[*httpapi.Problem](err)
	switch {
	case bad:
		return "", unprocessable("idempotency-key", p.Field, p.Detail)
	case err != nil:
		return "", err
	case key == "" && checkSpelling(r, httpapi.IdempotencyQuery) != nil:
		return "", checkSpelling(r, httpapi.IdempotencyQuery)
	case key == "":
		return "", unprocessable("idempotency-key", httpapi.IdempotencyHeader,
			"send a key of your own in header Idempotency-Key or query parameter transactionId, so that the request can be repeated safely")
	}
	return key, nil
}

// value is a required field of a command. Its destination, to, is a **string, or a **int64 for an amount.
type value struct {
	name string
	to   any
}

// decodeValues decodes a command from the JSON body and the query. A field that appears in both must have the same
// value.
func decodeValues[T any](w http.ResponseWriter, r *http.Request, q *T, all ...value) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return badQuery()
	}
	names := []string{}
	for _, v := range all {
		names = append(names, v.name)
	}

	// The body may be empty if the query has at least one of the fields.
	body, err := decodeBody[T](w, r)
	p, ok := errors.AsType[*httpapi.Problem](err)
	switch empty := ok && p.Code == "body-empty"; {
	case empty && !slices.ContainsFunc(names, query.Has):
		return cmp.Or(checkSpelling(r, names...), err)
	case err != nil && !empty:
		return err
	}

	*q = body
	for _, v := range all {
		for _, text := range query[v.name] {
			if err := v.set(text); err != nil {
				return err
			}
		}
	}

	for _, v := range all {
		if err := v.check(r); err != nil {
			return err
		}
	}
	return nil
}

// decodeBody decodes a JSON body. Like the Mux's default decoder, it accepts 100.0 and 1e2 as integers.
func decodeBody[T any](w http.ResponseWriter, r *http.Request) (T, error) {
	decode := func(body io.Reader, limit int64) (T, error) {
		return httpapi.DecodeJSON[T](w, &http.Request{Header: r.Header, Body: io.NopCloser(body)}, limit)
	}
	var body bytes.Buffer
	q, err := decode(io.TeeReader(r.Body, &body), maxBody)
	if p, ok := errors.AsType[*httpapi.Problem](err); !ok || p.Code != "field-type" {
		return q, err
	}
	text, invalid := textfile.Text(body.Bytes())
	if invalid != nil {
		return q, err
	}
	text = jsontype.Integers(text, reflect.TypeFor[T]())
	return decode(bytes.NewReader(text), int64(len(text)))
}

// checkSpelling returns an error if a query parameter looks like a misspelling of a missing one. Other unknown
// parameters are allowed.
func checkSpelling(r *http.Request, missing ...string) error {
	for _, name := range slices.Sorted(maps.Keys(r.URL.Query())) {
		if meant := spelling.Meant(name, missing); meant != "" {
			return unprocessable("field-unknown", name, fmt.Sprintf("parameter %.100q is not known here: did you mean %s?", name, meant))
		}
	}
	return nil
}

func badQuery() error {
	return &httpapi.Problem{Status: http.StatusBadRequest, Code: "query", Detail: "the query of the URL is not escaped as it should be"}
}

// set parses a query parameter. An amount must not have a plus sign, a fraction or an exponent.
func (v value) set(text string) error {
	twice := unprocessable("field-twice", v.name, fmt.Sprintf("field %q is given twice, with different values: send it once", v.name))
	switch to := v.to.(type) {
	case **string:
		if *to != nil && **to != text {
			return twice
		}
		*to = &text
	case **int64:
		n, err := strconv.ParseInt(text, 10, 64)
		switch {
		case errors.Is(err, strconv.ErrRange):
			return outOfRange(v.name, text)
		case err != nil || text[0] == '+':
			return unprocessable("field-type", v.name, fmt.Sprintf("field %q is %.40q: it must be a whole number", v.name, text))
		case *to != nil && **to != n:
			return twice
		}
		*to = &n
	}
	return nil
}

// check rejects a missing or invalid value.
func (v value) check(r *http.Request) error {
	text, _ := v.to.(**string)
	amount, _ := v.to.(**int64)
	switch {
	case text != nil && *text == nil, amount != nil && *amount == nil:
		return cmp.Or(checkSpelling(r, v.name), missingFieldError(v.name))
	case amount != nil && (**amount < 1 || **amount > bank.MaxAmount):
		return outOfRange(v.name, strconv.FormatInt(**amount, 10))
	case text != nil && v.name == withdrawalParameter:
		return checkTransaction(**text, v.name)
	case text != nil && !identifier.MatchString(**text):
		return unprocessable("account-number", v.name, badAccountNo)
	}
	return nil
}

func missingFieldError(name string) error {
	return unprocessable("field-missing", name, fmt.Sprintf("field %q is missing", name))
}

func outOfRange(name, value string) error {
	return unprocessable("amount-out-of-range", name, fmt.Sprintf("field %q is %.40s: it must be 1 to %d", name, value, bank.MaxAmount))
}

func unprocessable(code, field, detail string) error {
	return &httpapi.Problem{Status: http.StatusUnprocessableEntity, Code: code, Field: field, Detail: detail}
}
