// Package api implements the bank's HTTP interface, which openapi.json specifies:
//
//	GET    /accounts/{no}
//	POST   /accounts/{no}/deposit, /accounts/{no}/withdraw
//	PUT    /accounts/{no}/refund
//	GET    /accounts/{no}/transactions, /accounts/{no}/transactions/{tx}
//	PUT    /accounts/{no}/transactions/{tx}/comment, DELETE the same
//	PUT    /remittance/{id}, GET the same
//	POST   /remittance/{id}/resolve
//	GET    /index, /version, /commit-hash, /nodes, /openapi.json
//
// The header X-Tenant-Id selects the tenant. Commands require an idempotency key in the header
// Idempotency-Key or the query parameter transactionId. A repeated command changes nothing and returns the
// recorded response, so clients can retry safely. Errors are problem+json with the fields code, retryable
// and mayHaveRun.
//
// This contract is older than Holdfast's package api, and differs from its defaults: commands accept their
// fields in the query, most routes ignore unknown parameters, the idempotency key is the transaction ID, and
// errors have other codes. See examples/shop for a service that uses the defaults.
package api
