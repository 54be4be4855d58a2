//go:build !holdfast_nopostgres

package open

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
)

func TestPostgresURLKeepsItsMeaning(t *testing.T) {
	for _, c := range []struct{ text, url, schema string }{
		// The driver accepts these, apart from the schema.
		{"u:a[b]c<d>e|f@h/d", "u:a[b]c<d>e|f@h/d", ""},
		{"u:ä^{}@h/d?schema=s", "u:ä^{}@h/d", "s"},
		{"h:1,[::1]:2,i/d?schema=s", "h:1,[::1]:2,i/d", "s"},
		{"%2Fvar%2Frun/d?schema=s", "%2Fvar%2Frun/d", "s"},
		{"h/d?schema=a%3Db&password=why?", "h/d?password=why%3F", "a=b"},
		{"?host=h&schema=s", "?host=h", "s"},
		{"h/d?options=-c%20a%3D1&schema=s", "h/d?options=-c%20a%3D1", "s"},
		{"h/d?schema=s&password=a+b%2B;c;", "h/d?password=a%2Bb%2B%3Bc%3B", "s"},

		// These depend on the lenient syntax of URLs with a schema.
		{"h/d?schema=a+b&schema=a+b", "h/d", "a b"},
		{"h/my db?%73chema=s&auth=", "h/my%20db", "s"},
		{"h/d?&schema=s&&password=a==&application_name", "h/d?application_name=&password=a%3D%3D", "s"},
		{"h/d?sslmode=verify-full&ssl=true&schema=s", "h/d?ssl=true&sslmode=verify-full", "s"},
	} {
		got, err := parsePostgres("postgres://" + c.text)
		if err != nil || got.URL != "postgres://"+c.url || got.Schema != c.schema {
			t.Errorf("%s: got %q with schema %q, %v, want %q with %q", c.text, got.URL, got.Schema, err, c.url, c.schema)
		}
	}
}

func TestMalformedParametersAreRejected(t *testing.T) {
	for query, want := range map[string]string{
		"schema=x&sslmode=verify-full;connect_timeout=5": "sslmode, connect_timeout",
		"sslmode=verify-full;schema=x":                   "sslmode, schema",
		"schema=x&application_name=secret%":              "application_name",
		"schema=x?sslmode=require":                       "schema",
		"schema=x,sslmode=require":                       "schema",
		"schema=x sslmode=require":                       "schema",
		"schema=x&application_name=a?sslmode=require":    "application_name",
		"schema=x&?sslmode=require":                      "(malformed)",
		"auth=iam;":                                      "auth",
		"schema=x&password=secret;secret=secret":         "password",
		"schema=x&password=a&secret%":                    "(malformed)",
		"schema=x&schema=secret":                         "schema",
		"schema=x&retention=720h;sslmode=require":        "retention, sslmode",
		"schema=x&sslmode=require;retention=720h":        "sslmode, retention",
	} {
		text := "postgres://u@127.0.0.1:1/d?" + query
		_, err := View(text)
		if !errors.Is(err, ErrURL) || !strings.Contains(err.Error(), "parameter "+want+":") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error for %q without values", query, err, want)
		}
		if err := Check(text); !errors.Is(err, ErrURL) {
			t.Errorf("%s: got %v for a journal, want ErrURL", query, err)
		}
	}
}

func TestOverriddenParametersAreLogged(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	parameter := regexp.MustCompile(`parameter=(\S+)`)

	for query, want := range map[string]string{
		"schema=x&&sslmode=disable&password=secret;": "",
		"connect_timeout=5&pool_max_conns=9":         "connect_timeout pool_max_conns",
		"schema=x&pool_max_conns=9":                  "pool_max_conns",
		"pool_max_conn_idle_time=1m":                 "",
	} {
		open, err := postgresOpener("postgres://u@127.0.0.1:1/d?" + query)
		if err != nil {
			t.Fatal(err)
		}

		var log strings.Builder
		for range 2 {
			if _, err := open(canceled, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}); err == nil {
				t.Fatal("got a store, want an error")
			}
		}

		var names []string
		for _, match := range parameter.FindAllStringSubmatch(log.String(), -1) {
			names = append(names, match[1])
		}
		if strings.Join(names, " ") != want || strings.Contains(log.String(), "secret") {
			t.Errorf("%s: got %q, want warnings for %q without values", query, log.String(), want)
		}
	}
}
