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
		"first-second first /x?q=a+b%26c":        "* * /x?q=*",
		`{"accessToken": "x\"y","author":"z"}`:   `{"accessToken": "*","author":"z"}`,
		"postgres://u:p@ss@db/x?password=p&a":    "postgres://*@db/x?password=*&a",
		`{"invalid":"a b\u0026c"}`:               `{"invalid":"*"}`,
		`e="{\"token\":\"x\\\"y\",\"n\":1}"`:     `e="{\"token\":\"*\",\"n\":1}"`,
		`{"tokens":{"a":{"b":"}"}},"n":[1]}`:     `{"tokens":"*","n":[1]}`,
		`{"Cookie":["x"],"secrets":["y`:          `{"Cookie":"*","secrets":"*"`,
		`{"token":-1.5e3,"n":1} {\"secret\":12}`: `{"token":"*","n":1} {\"secret\":\"*\"}`,
		"bad eyJh.eyJz.c2ln":                     "bad *",
		`/home {"balance":100}`:                  `/home {"balance":100}`,
	} {
		if got := strings.ReplaceAll(s.Remove(text), Mask, "*"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRemoveMultipartFields(t *testing.T) {
	const header = "--b\r\nContent-Disposition: form-data; name="
	text := header + "\"user\"\r\n\r\nalice\r\n" +
		header + "\"private_key\"\r\nContent-Type: text/plain\r\n\r\nhunter2\r\n-----END\r\nhunter2\r\n" +
		header + "\"city\"\r\n\r\nParis\r\n" + header + "password\r\n\r\nhunter2"

	got := new(Secrets).Remove(text)
	if strings.Contains(got, "hunter2") || !strings.Contains(got, "alice") || !strings.Contains(got, "Paris") {
		t.Errorf("got %q, want only the values of the other fields", got)
	}
}
