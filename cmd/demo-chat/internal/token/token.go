// Package token creates and verifies the tokens that identify clients. A token contains a name and an expiry
// time, signed with a secret that all nodes share.
//
//	token     = base64url(claims) "." base64url(HMAC-SHA256(secret, "chat-token-1." + claims))
//	claims    = {"name":"anna","exp":1767225600}
//
// Tokens are signed with the first secret and verified with all of them. To rotate a secret, append the new
// one on all nodes, then swap the two, and remove the old one after its tokens have expired.
package token

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

const (
	// MinSecret is the minimum length of a secret in bytes.
	MinSecret = 32
	// MaxSecrets is the maximum number of secrets.
	MaxSecrets = 4
	// MaxToken is the maximum length of a token in bytes.
	MaxToken = 1024

	prefix = "chat-token-1."
)

// Errors returned by Verify. In both cases, the client must join again.
var (
	// ErrForged means that the token was not signed with any of the secrets.
	ErrForged = errors.New("the token is not one of this chat: join again")
	// ErrExpired means that the token is authentic but has expired.
	ErrExpired = errors.New("the token has expired: join again")
)

// Claims is the content of a token.
type Claims struct {
	Name string `json:"name"`
	// Exp is the time of expiry in Unix seconds.
	Exp int64 `json:"exp"`
}

// Expires returns the time of expiry.
func (c Claims) Expires() time.Time { return time.Unix(c.Exp, 0) }

// Signer creates and verifies tokens. It is safe for concurrent use.
type Signer struct{ secrets [][]byte }

// New returns a Signer that signs with the first secret and accepts all of them.
func New(secrets ...string) (*Signer, error) {
	if len(secrets) < 1 || len(secrets) > MaxSecrets {
		return nil, fmt.Errorf("there are %d secrets for tokens: give 1 to %d", len(secrets), MaxSecrets)
	}
	s := &Signer{}
	for i, secret := range secrets {
		if textfile.IsReference(secret) {
			return nil, fmt.Errorf("secret %d for tokens %w", i+1, textfile.ErrReference)
		}
		if len(secret) < MinSecret {
			return nil, fmt.Errorf("secret %d for tokens has %d bytes: give at least %d random ones, as of 'openssl rand -hex 32'", i+1, len(secret), MinSecret)
		}
		s.secrets = append(s.secrets, []byte(secret))
	}
	return s, nil
}

// Sign returns a token.
func (s *Signer) Sign(c Claims) string {
	claims, err := json.Marshal(c)
	if err != nil {
		claims = nil // not reached: a string and a number
	}
	e := base64.RawURLEncoding
	return e.EncodeToString(claims) + "." + e.EncodeToString(mac(s.secrets[0], claims))
}

func mac(secret, claims []byte) []byte {
	m := hmac.New(sha256.New, secret)
	m.Write([]byte(prefix))
	m.Write(claims)
	return m.Sum(nil)
}

// Verify returns the claims of a token that is authentic and has not expired.
func (s *Signer) Verify(token string, now time.Time) (Claims, error) {
	if len(token) > MaxToken || strings.ContainsAny(token, "\r\n") { // the base64 decoder would ignore line breaks
		return Claims{}, ErrForged
	}
	head, tail, ok := strings.Cut(token, ".")
	e := base64.RawURLEncoding.Strict()
	claims, err := e.DecodeString(head)
	signature, err2 := e.DecodeString(tail)
	if !ok || err != nil || err2 != nil {
		return Claims{}, ErrForged
	}

	signed := false
	for _, secret := range s.secrets {
		if hmac.Equal(signature, mac(secret, claims)) {
			signed = true
		}
	}

	var c Claims
	if !signed || json.Unmarshal(claims, &c) != nil {
		return Claims{}, ErrForged
	}
	if !now.Before(c.Expires()) {
		return Claims{}, ErrExpired
	}
	return c, nil
}
