package gateway

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/page"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/encoding/unicode15"
	"github.com/holdfast-go/holdfast/sharding"
)

// maxBody limits the size of a request body in bytes.
const maxBody = 4 << 10

// joining is a request for a token.
type joining struct {
	Name string `json:"name"`
}

// renewing is a request to replace a token that is still valid.
type renewing struct{ name string }

// joinAnswer is the response that contains a token.
type joinAnswer struct {
	Name    string `json:"name"`
	Token   string `json:"token"`
	Expires int64  `json:"expires"`
}

// handler returns the chat's HTTP handler.
func (g *Gateway) handler() http.Handler {
	m := api.New(g.node)
	m.ServeMux = http.NewServeMux() // removes the OpenAPI document; the manual describes the protocol
	m.Logger, m.Read, m.Error = g.cfg.Logger, g.readRequest, writeError
	m.User = api.BearerToken                // a renewal depends on its token, so clients must not share their idempotency keys
	m.Origins.AddInsecureBypassPattern("/") // names are not protected, so any site may request a token
	page.Routes(m.ServeMux, g.cfg.Peers)
	m.HandleFunc("GET /nodes", func(w http.ResponseWriter, _ *http.Request) {
		httpapi.WriteJSON(w, http.StatusOK, map[string][]string{"peers": append([]string{}, g.cfg.Peers...)})
	})
	api.HandleFunc(m, "POST /join", g.join)
	api.HandleFunc(m, "POST /renew", g.renew)
	m.HandleFunc("GET /ws", g.serve)
	return g.allowPeerOrigins(m)
}

// readRequest decodes the requests of the token routes.
func (g *Gateway) readRequest(w http.ResponseWriter, r *http.Request, q any) (err error) {
	switch q := q.(type) {
	case *joining:
		*q, err = httpapi.DecodeJSON[joining](w, r, maxBody)
	case *renewing:
		old, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		claims, bad := g.cfg.Tokens.Verify(old, time.Now())
		if !ok || bad != nil {
			w.Header().Set("WWW-Authenticate", `Bearer realm="chat"`)
			err = &httpapi.Problem{Status: http.StatusUnauthorized, Code: "bad-token", Detail: cmp.Or(bad, token.ErrForged).Error()}
		}
		q.name = claims.Name
	}
	r.Header.Del(httpapi.IdempotencyHeader) // issuing a token needs no deduplication
	return err
}

// writeError writes an error response with the codes of the chat's protocol.
func writeError(w http.ResponseWriter, _ *http.Request, _ error, p httpapi.Problem) {
	switch p.Code {
	case "no-such-path":
		p.Code, p.Detail = "no-such-route", "There is no such path. The chat is at /, management on another port."
	case "method":
		p.Code = "method-not-allowed"
	}
	httpapi.WriteProblem(w, p)
}

// allowPeerOrigins allows cross-origin requests from the chat's page on other nodes.
func (g *Gateway) allowPeerOrigins(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(g.cfg.Peers) > 0 {
			w.Header().Add("Vary", "Origin")
		}
		if origin := r.Header.Get("Origin"); slices.Contains(g.cfg.Peers, origin) {
			w.Header().Set("Access-Control-Allow-Origin", origin)
			if r.Method == http.MethodOptions {
				w.Header().Set("Access-Control-Allow-Headers", "Authorization, Content-Type")
				w.WriteHeader(http.StatusNoContent)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// join issues a token. Anyone can use any name, unless you put authentication in front of this route.
func (g *Gateway) join(_ context.Context, _ sharding.Router, _ string, q joining) (joinAnswer, error) {
	name := normalizeName(q.Name)
	if err := room.CheckName(name); err != nil {
		return joinAnswer{}, &httpapi.Problem{Status: http.StatusUnprocessableEntity, Code: "bad-name", Field: "name", Detail: err.Error()}
	}
	return g.issueToken(name), nil
}

func (g *Gateway) renew(_ context.Context, _ sharding.Router, _ string, q renewing) (joinAnswer, error) {
	return g.issueToken(q.name), nil
}

func (g *Gateway) issueToken(name string) joinAnswer {
	c := token.Claims{Name: name, Exp: time.Now().Add(g.cfg.TokenTTL).Unix()}
	return joinAnswer{Name: name, Token: g.cfg.Tokens.Sign(c), Expires: c.Exp}
}

// normalizeName normalizes a name for comparison. Keyboards may encode é as one code point or two, and produce
// different kinds of spaces.
func normalizeName(name string) string {
	var normalized, pending []byte
	for _, r := range name {
		switch {
		case unicode15.Lacks(r): // its normal form depends on the version of Go
			normalized, pending = utf8.AppendRune(append(normalized, norm.NFC.Bytes(pending)...), r), nil
		case unicode.Is(unicode.Zs, r):
			pending = append(pending, ' ')
		default:
			pending = utf8.AppendRune(pending, r)
		}
	}
	return strings.TrimSpace(string(append(normalized, norm.NFC.Bytes(pending)...)))
}
