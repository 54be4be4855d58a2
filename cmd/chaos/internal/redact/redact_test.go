package redact

import (
	"strings"
	"testing"
)

func TestRemoveCredentials(t *testing.T) {
	var s Secrets
	s.Add("a b&c")
	s.AddSettings([]string{"STRIPE_KEY=first", "--jwt-secret", "first-second", "HOME=/home", "USE_TOKEN=1"})

	for text, want := range map[string]string{
		"first-second first /x?q=a+b%26c":      "* * /x?q=*",
		`{"accessToken": "x\"y","author":"z"}`: `{"accessToken": "*","author":"z"}`,
		"postgres://u:p@ss@db/x?password=p&a":  "postgres://*@db/x?password=*&a",
		`{"invalid":"a b\u0026c"}`:             `{"invalid":"*"}`,
		`e="{\"token\":\"x\\\"y\",\"n\":1}"`:   `e="{\"token\":\"*\",\"n\":1}"`,
		`{"tokens":{"a":{"b":"}"}},"n":[1]}`:   `{"tokens":"*","n":[1]}`,
		`{"Cookie":["x"],"secrets":["y`:        `{"Cookie":"*","secrets":"*"`,
		"bad eyJh.eyJz.c2ln":                   "bad *",
		`/home {"balance":100}`:                `/home {"balance":100}`,
	} {
		if got := strings.ReplaceAll(s.Remove(text), Mask, "*"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
