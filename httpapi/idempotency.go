package httpapi

import (
	"fmt"
	"net/http"
	"strings"
)

// The header and the query parameter in which a client may send its idempotency key.
const (
	IdempotencyHeader = "Idempotency-Key"
	IdempotencyQuery  = "transactionId"
)

// MaxIdempotencyKey is the maximum length of an idempotency key, in bytes.
const MaxIdempotencyKey = 256

// IdempotencyKey returns the idempotency key of a request, or "" if the client sent none.
// The key makes the request safe to retry. A client can send the key in the
// Idempotency-Key header, with or without double quotes, or in the transactionId query
// parameter.
//
// A valid key has 1 to 256 printable ASCII characters and no leading or trailing space.
// If the key is invalid, or the request has two different keys, IdempotencyKey returns a
// [*Problem] with status 400.
func IdempotencyKey(r *http.Request) (string, error) {
	key, from := "", ""
	take := func(source, value string) error {
		if err := checkKey(source, value); err != nil {
			return err
		}
		if from != "" && value != key {
			return badKey(fmt.Sprintf("%s and %s have different keys: send one", from, source))
		}
		key, from = value, source
		return nil
	}

	for _, v := range r.Header.Values(IdempotencyHeader) {
		if n := len(v); n >= 2 && v[0] == '"' && v[n-1] == '"' { // an RFC 9651 string
			v = v[1 : n-1]
		}
		if err := take("header "+IdempotencyHeader, v); err != nil {
			return "", err
		}
	}

	if r.URL.RawQuery == "" { // Query would allocate
		return key, nil
	}
	for _, v := range r.URL.Query()[IdempotencyQuery] {
		if err := take("query parameter "+IdempotencyQuery, v); err != nil {
			return "", err
		}
	}
	return key, nil
}

func checkKey(source, value string) error {
	if value == "" || len(value) > MaxIdempotencyKey {
		return badKey(fmt.Sprintf("%s has %d bytes, want 1..%d", source, len(value), MaxIdempotencyKey))
	}
	if strings.ContainsFunc(value, func(c rune) bool { return c < ' ' || c > '~' }) || strings.TrimSpace(value) != value {
		return badKey(source + " must be printable ASCII characters without a space at either end")
	}
	return nil
}

func badKey(detail string) error {
	return &Problem{Status: http.StatusBadRequest, Code: "idempotency-key", Field: IdempotencyHeader, Detail: detail}
}
