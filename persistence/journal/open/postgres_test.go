//go:build !holdfast_nopostgres

package open

import (
	"context"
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
		{"?host=h&schema=s", "?host=h", "s"},
		{"h/d?options=-c%20a%3D1&schema=s", "h/d?options=-c%20a%3D1", "s"},
		{"h/d?schema=s&password=a+b%2B;c;", "h/d?password=a%2Bb%2B%3Bc%3B", "s"},

		// These depend on the lenient syntax of URLs with a schema.
		{"h/d?schema=a+b&schema=c", "h/d", "a b"},
		{"h/my db?%73chema=s&auth=", "h/my%20db", "s"},
		{"h/d?&schema=s&&password=a==&application_name", "h/d?application_name=&password=a%3D%3D", "s"},
		{"h/d?schema=s&a=100%&b=1;c=2&sslmode=disable;", "h/d", "s"},
		{"h/d?sslmode=verify-full&ssl=true&schema=s", "h/d?ssl=true&sslmode=verify-full", "s"},
	} {
		got, err := parsePostgres("postgres://" + c.text)
		if err != nil || got.URL != "postgres://"+c.url || got.Schema != c.schema {
			t.Errorf("%s: got %q with schema %q, %v, want %q with %q", c.text, got.URL, got.Schema, err, c.url, c.schema)
		}
	}
}

func TestDroppedParametersAreLogged(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	parameter := regexp.MustCompile(`parameter=(\S+)`)

	for query, want := range map[string]string{
		"schema=x&sslmode=verify-full;connect_timeout=5": "sslmode connect_timeout",
		"schema=x&application_name=secret%&auth=iam;":    "application_name auth",
		"schema=x&password=secret;secret=secret":         "password",
		"schema=x&password=a&secret%":                    "(malformed)",
		"schema=x&schema=secret":                         "schema",
		"schema=x&&sslmode=disable&password=secret;":     "",
		"connect_timeout=5&pool_max_conns=9":             "connect_timeout pool_max_conns",
		"schema=x&pool_max_conns=9":                      "pool_max_conns",
		"pool_max_conn_idle_time=1m":                     "",
		"application_name=a;":                            "",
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

func TestViewLogsParametersAfterRetention(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))

	for query, want := range map[string]int{
		"retention=720h&sslmode=require": 0,
		"retention=720h;sslmode=require": 2,
		"sslmode=require;retention=720h": 2,
	} {
		log.Reset()
		db, err := View("postgres://u@127.0.0.1:1/d?schema=x&" + query)
		if err != nil {
			t.Fatal(err)
		}

		if err := db.Close(); err != nil || strings.Count(log.String(), "parameter=") != want {
			t.Errorf("%s: got %q and %v, want %d warnings", query, log.String(), err, want)
		}
	}
}
