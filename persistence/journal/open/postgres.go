//go:build !holdfast_nopostgres

package open

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"

	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

func postgresOpener(text string) (opener, error) {
	cfg, err := parsePostgres(text)
	if err != nil {
		return nil, err
	}

	var warn sync.Once // the opener is called again while the server is unavailable
	return func(ctx context.Context, c Config) (Store, error) {
		warn.Do(func() { warnAboutOverridden(ctx, c.Logger, text) })

		cfg := cfg
		cfg.Retention, cfg.Logger, cfg.ReadOnly = c.Retention, c.Logger, c.ReadOnly
		return storeOrNil(postgres.Open(ctx, cfg))
	}, nil
}

func postgresView(text string) (*sql.DB, error) {
	cfg, err := parsePostgres(text)
	if err != nil {
		return nil, err
	}

	warnAboutOverridden(context.Background(), slog.Default(), text)
	return postgres.OpenView(cfg)
}

// parsePostgres removes the parameters that only the store knows: schema, and auth=iam for the tokens of RDS.
func parsePostgres(text string) (postgres.Config, error) {
	if hasSplitCredentials(text) {
		return postgres.Config{}, fmt.Errorf("%w: the user name or password seems to hold one of / ? # @: write them as %%2F %%3F %%23 %%40, there and elsewhere in the URL", ErrURL)
	}

	// The driver parses URLs as libpq does, which accepts more than url.Parse.
	cfg := postgres.Config{URL: text}
	base, query, _ := strings.Cut(text, "?")
	if err := checkParameters(query); err != nil {
		return postgres.Config{}, err
	}

	q, _ := url.ParseQuery(query) // skips values with a semicolon, which schema and auth do not have
	if q.Has("schema") || q.Has("auth") {
		cfg.Schema = q.Get("schema")
		switch auth := q.Get("auth"); auth {
		case "":
		case "iam":
			var err error
			if cfg.Login, err = iamLogin(); err != nil {
				return postgres.Config{}, err
			}
		default:
			return postgres.Config{}, fmt.Errorf("%w: auth is %.20q: there is auth=iam, for RDS", ErrURL, auth)
		}
		cfg.URL = strings.ReplaceAll(base, " ", "%20") + buildDriverQuery(query)
	}

	if err := cfg.Validate(); err != nil {
		return postgres.Config{}, fmt.Errorf("%w: %w", ErrURL, err)
	}
	return cfg, nil
}

// buildDriverQuery returns a query without schema and auth. Unless it is empty, it starts with a question mark.
//
// Values are decoded as in the driver, so a plus sign is not a space. The syntax is more lenient than the driver's:
// values may contain spaces and equal signs. Parameters are sorted, so sslmode overrides ssl.
func buildDriverQuery(query string) string {
	kept := url.Values{}
	for pair := range strings.SplitSeq(query, "&") {
		if name, value, ok := parseParameter(pair); ok && name != "schema" && name != "auth" {
			kept.Add(name, value)
		}
	}

	if len(kept) == 0 {
		return ""
	}
	return "?" + strings.ReplaceAll(kept.Encode(), "+", "%20")
}

// parseParameter decodes name=value, and reports whether it is well-formed.
func parseParameter(pair string) (name, value string, ok bool) {
	rawName, rawValue, _ := strings.Cut(pair, "=")
	name, nameErr := url.PathUnescape(strings.Trim(rawName, " "))
	value, valueErr := url.PathUnescape(strings.Trim(rawValue, " "))
	return name, value, pair != "" && nameErr == nil && valueErr == nil && !hasWrongSeparator(rawName, rawValue)
}

// warnAboutOverridden logs the name of each parameter that has no effect. log may be nil.
func warnAboutOverridden(ctx context.Context, log *slog.Logger, text string) {
	_, query, _ := strings.Cut(text, "?")
	q, _ := url.ParseQuery(query) // as in parsePostgres
	if log == nil {
		return
	}
	warn := func(name, remedy string) {
		log.WarnContext(ctx, "a parameter of the store's URL is ignored", slog.String("parameter", name), slog.String("remedy", remedy))
	}

	// The driver accepts these parameters, but the store overrides them.
	if q.Has("connect_timeout") {
		warn("connect_timeout", "remove it, or set ConnectTimeout in postgres.Config")
	}
	if q.Has("pool_max_conns") {
		warn("pool_max_conns", "remove it, or set Connections in postgres.Config")
	}
}

// checkParameters rejects a query with a parameter that would be dropped or misread. The error contains no values.
func checkParameters(query string) error {
	all, _ := url.ParseQuery(query) // as in parsePostgres
	for pair := range strings.SplitSeq(query, "&") {
		name, _, ok := parseParameter(pair)
		if name == "schema" || name == "auth" { // a repetition must have the same value
			own, _ := url.ParseQuery(pair)
			ok = own.Has(name) && own.Get(name) == all.Get(name)

			// Any text is a valid schema, so nothing else would notice that it has swallowed the next parameter.
			ok = ok && strings.Count(pair, "=") <= 1
		}
		if !ok && pair != "" {
			return fmt.Errorf("%w: cannot read the parameter %s: set each parameter once, and separate them with &; "+
				"in a value, write ; as %%3B, = as %%3D and %% as %%25", ErrURL, strings.Join(listParameterNames(pair), ", "))
		}
	}
	return nil
}

// listParameterNames returns the names in a malformed parameter such as a=1;b=2. It omits text that may be part of a password.
func listParameterNames(pair string) (names []string) {
	for part := range strings.SplitSeq(pair, ";") {
		name, _, hasValue := strings.Cut(strings.TrimSpace(part), "=")
		if !hasValue || name == "" || strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz_.") != "" {
			break
		}

		names = append(names, name)
		if strings.HasSuffix(strings.ToLower(name), "password") {
			break
		}
	}

	if len(names) == 0 {
		return []string{"(malformed)"}
	}
	return names
}

// hasWrongSeparator reports whether a parameter uses a semicolon or a question mark as punctuation, as in a=1;b=2,
// a=1?b=2 or a=1;, rather than as part of its value.
func hasWrongSeparator(name, value string) bool {
	return strings.ContainsAny(name, ";?") ||
		(strings.ContainsAny(value, ";?") && strings.Contains(value, "=")) ||
		(strings.HasSuffix(value, ";") && !strings.HasSuffix(name, "password"))
}
