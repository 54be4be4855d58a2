package httpapi

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/clip"
)

// Problem is an error response as defined by RFC 9457. It implements error, so that helpers can
// return it. Use [WriteError] to write it.
type Problem struct { //nolint:errname // the name used by RFC 9457
	// Type is a URI for the kind of problem. Defaults to "about:blank".
	Type string `json:"type"`
	// Title is the same for all problems of a kind. Defaults to the text of Status.
	Title string `json:"title"`
	// Status is the HTTP status. Defaults to 500.
	Status int `json:"status"`
	// Detail explains the error in this request and how to fix it.
	Detail string `json:"detail,omitempty"`
	// Code is a machine-readable identifier, such as "amount-not-positive".
	Code string `json:"code,omitempty"`
	// Field is the invalid field of the request.
	Field string `json:"field,omitempty"`
	// Retryable reports whether the same request may succeed later.
	Retryable bool `json:"retryable"`
	// MayHaveRun reports whether the request may have taken effect.
	MayHaveRun bool `json:"mayHaveRun"`
	// RetryAfter is sent as Retry-After, in whole seconds, rounded up. With status
	// 429 or 503 it defaults to 1 s; with others nothing is sent by default.
	RetryAfter time.Duration `json:"-"`
}

// Error implements error.
func (p *Problem) Error() string {
	text := p.Detail
	if text == "" {
		text = p.withDefaults().Title
	}
	if p.Code != "" {
		text = p.Code + ": " + text
	}
	return text
}

// maxField limits the bytes of Problem.Field in a response.
const maxField = 1000

func (p Problem) withDefaults() Problem {
	if p.Status < 400 || p.Status > 599 {
		p.Status = http.StatusInternalServerError
	}
	p.Field = clip.Text(p.Field, maxField) // the client has chosen the name
	if p.Type == "" {
		p.Type = "about:blank"
	}
	if p.Title == "" {
		p.Title = http.StatusText(p.Status)
	}
	if (p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests) && p.RetryAfter <= 0 {
		p.RetryAfter = time.Second
	}
	return p
}

// WriteProblem writes p as a problem+json response.
func WriteProblem(w http.ResponseWriter, p Problem) {
	p = p.withDefaults()
	body, err := json.Marshal(p)
	if err != nil { // cannot happen with these types
		body = []byte(`{"type":"about:blank","title":"Internal Server Error","status":500,"retryable":false,"mayHaveRun":true}`)
		p.Status = http.StatusInternalServerError
	}

	h := w.Header()
	h.Set("Content-Type", "application/problem+json")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Del("Content-Length")
	if p.RetryAfter > 0 {
		h.Set("Retry-After", strconv.FormatInt(int64((p.RetryAfter+time.Second-1)/time.Second), 10))
	}
	w.WriteHeader(p.Status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// WriteError writes the response that [ProblemOf] returns for err. The text of an unexpected error
// is not sent to the client, so the caller should log it.
func WriteError(w http.ResponseWriter, err error) { WriteProblem(w, ProblemOf(err)) }

// WriteJSON writes v as a JSON response with the given status.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}
