package main

import (
	"net/http"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// The tenant check rejects no request, even of a tenant whose name package api escapes.
func TestTenantsReachOwnEntities(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()

	const token = "0123456789abcdef"
	o := newOffice(t, "--tenants=plain,100%,100%25", "--management-token="+token)
	routes := o.handler
	o.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+token)
		routes.ServeHTTP(w, r)
	})
	for _, tenant := range []string{"plain", "100%", "100%25"} {
		o.tenant = tenant
		for _, tt := range []struct {
			method, path, body string
			status             int
		}{
			{"POST", "/accounts/1/deposit?transactionId=d&amount=100", "", http.StatusOK},
			{"POST", "/accounts/1/withdraw?transactionId=w&amount=30", "", http.StatusOK},
			{"PUT", "/accounts/1/refund?transactionId=f&amount=10&withdrawalTransactionId=w", "", http.StatusOK},
			{"PUT", "/accounts/1/transactions/d/comment", `{"comment":"mine"}`, http.StatusCreated},
			{"GET", "/accounts/1/transactions", "", http.StatusOK},
			{"PUT", "/remittance/r?sourceAccountNo=1&destinationAccountNo=2&amount=5", "", http.StatusOK},
			{"GET", "/remittance/r", "", http.StatusOK},
			{"POST", "/remittance/none/resolve", `{"action":"cancel"}`, http.StatusNotFound},
		} {
			if got := o.complete(tt.method, tt.path, tt.body); got.Status != tt.status {
				t.Errorf("tenant %s: %s %s: got %d %s, want %d", tenant, tt.method, tt.path, got.Status, got.Code, tt.status)
			}
		}

		if got := o.send("GET", "/accounts/1", ""); got.Balance != 75 {
			t.Errorf("tenant %s: got %+v, want a balance of 75", tenant, got)
		}
	}
}
