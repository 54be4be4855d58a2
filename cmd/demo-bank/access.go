package main

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/input/reload"
	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

// watchLines reads a list of items from a file, and reloads it when the file changes.
func watchLines(file string, check func(line string) error, log *slog.Logger) (*reload.Files[[]string], error) {
	return reload.Watch(log, func(files [][]byte) ([]string, error) {
		var out []string
		for n, line := range textfile.Lines(files[0]) {
			if err := check(line); err != nil {
				return nil, fmt.Errorf("%s, line %d: %w", file, n, err)
			}
			if strings.Contains(line, ",") {
				log.Warn("a line has a comma, and counts as one name", slog.String("file", file), slog.Int("line", n))
			}
			out = append(out, line)
		}
		return out, nil
	}, file)
}

func checkTenant(name string) error {
	if name == "" || len(name) > 64 || strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' || c == '/' }) {
		return fmt.Errorf("tenant %.80q must be 1 to 64 printable ASCII characters without a slash or a space", name)
	}
	return nil
}

// newTenantCheck returns a function that reports whether a tenant is served.
func (c *serveFlags) newTenantCheck(log *slog.Logger) (func(ctx context.Context, name string) bool, error) {
	if c.TenantsFile == "" {
		return func(_ context.Context, name string) bool { return slices.Contains(c.Tenants, name) }, nil
	}
	file, err := watchLines(string(c.TenantsFile), checkTenant, log)
	if err != nil {
		return nil, app.Usagef("--tenants-file: %v", err)
	}
	return func(ctx context.Context, name string) bool { return slices.Contains(file.Current(ctx), name) }, nil
}

// newOperatorCheck returns a function that reports whether a request has a valid management token.
func newOperatorCheck(m holdfast.Management, log *slog.Logger) (func(r *http.Request) bool, error) {
	var file *reload.Files[[]string]
	if m.TokenFile != "" {
		var err error
		if file, err = watchLines(m.TokenFile, func(token string) error {
			return httpapi.Access{Tokens: []string{token}}.Validate()
		}, log); err != nil {
			return nil, app.Usagef("--management-token-file: %v", err)
		}
	}

	return func(r *http.Request) bool {
		token := api.BearerToken(r)
		if token == "" {
			return false
		}
		tokens := m.Tokens
		if file != nil {
			tokens = slices.Concat(tokens, file.Current(r.Context()))
		}
		given, known := sha256.Sum256([]byte(token)), false
		for _, t := range tokens {
			one := sha256.Sum256([]byte(t))
			known = subtle.ConstantTimeCompare(given[:], one[:]) == 1 || known
		}
		return known
	}, nil
}
