package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

const (
	tokenA = "aaaaaaaaaaaaaaaa-first"
	tokenB = "bbbbbbbbbbbbbbbb-second"
	tokenC = "cccccccccccccccc-of-the-file"
)

// call sends a request and returns the answer's status, body and header.
func call(t *testing.T, c *http.Client, method, url, content string, header ...string) (status int, body string, h http.Header) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}

	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if resp.Close { // the client takes the header out
		resp.Header.Set("Connection", "close")
	}
	return resp.StatusCode, string(b), resp.Header
}

func TestWritesNeedATokenAndReadsDoNot(t *testing.T) {
	slowtest.Skip(t)
	file := filepath.Join(t.TempDir(), "tokens")
	certtest.Write(t, file, []byte("# rotated in May\n\n"+tokenC+"\r\n"))
	base, _ := management(t, func(c *httpapi.Config) {
		c.Access = httpapi.Access{Tokens: []string{tokenA, tokenB}, TokenFile: file}
	})
	c := client(t)
	for _, tt := range []struct {
		name, authorization string
		status              int
		code, challenge     string
	}{
		{"the first token", "Bearer " + tokenA, 200, "", ""},
		{"the second token", "bearer " + tokenB, 200, "", ""},
		{"a token of the file", "Bearer  " + tokenC, 200, "", ""},
		{"no token", "", 401, "token-missing", `Bearer realm="holdfast"`},
		{"an empty token", "Bearer ", 401, "token-wrong", `Bearer realm="holdfast", error="invalid_token"`},
		{"a wrong token", "Bearer " + tokenA + "x", 401, "token-wrong", `Bearer realm="holdfast", error="invalid_token"`},
		{"the beginning of a token", "Bearer " + tokenA[:len(tokenA)-1], 401, "token-wrong", `Bearer realm="holdfast", error="invalid_token"`},
		{"a comment of the file", "Bearer # rotated in May", 401, "token-wrong", `Bearer realm="holdfast", error="invalid_token"`},
		{"another scheme", "Basic " + tokenA, 401, "token-missing", `Bearer realm="holdfast"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			header := []string{"Authorization", tt.authorization}
			if tt.authorization == "" {
				header = nil
			}
			status, body, h := call(t, c, http.MethodGet, base+"/debug/pprof", "", header...)
			if status != tt.status || (tt.code != "" && !strings.Contains(body, `"code":"`+tt.code+`"`)) || h.Get("WWW-Authenticate") != tt.challenge {
				t.Errorf("got %d %s %v, want %d %s", status, body, h, tt.status, tt.code)
			}
			if strings.Contains(body, tokenA) {
				t.Errorf("the answer shows a token: %s", body)
			}
		})
	}

	if status, _, _ := call(t, c, http.MethodHead, base+"/cluster/members", ""); status != 200 {
		t.Errorf("a read without token got %d, want 200", status)
	}
	if status, body, _ := call(t, c, http.MethodGet, base+"/debug/pprof/goroutine?debug=1", "", "Authorization", "Bearer "+tokenA); status != 200 || !strings.Contains(body, "goroutine profile:") {
		t.Errorf("profile got %d %.100s, want a profile of goroutines", status, body)
	}

	for path, want := range map[string]int{"/debug/pprof/heap": 200, "/debug/pprof/profile?seconds=1": 200, "/debug/pprof/profile?seconds=0": 400, "/debug/pprof/cats": 404} {
		if status, body, _ := call(t, c, http.MethodGet, base+path, "", "Authorization", "Bearer "+tokenB); status != want || body == "" {
			t.Errorf("%s got %d %.100q, want %d", path, status, body, want)
		}
	}
}

func TestWriteWithoutTokenSuggestsRemedy(t *testing.T) {
	base, _ := management(t, nil)
	status, body, _ := call(t, client(t), http.MethodGet, base+"/debug/pprof", "{}", "Authorization", "Bearer "+tokenA)
	if status != 403 || !strings.Contains(body, `"code":"writes-disabled"`) || !strings.Contains(body, "Management.TokenFile") {
		t.Errorf("got %d %s, want 403 that says how to enable writes", status, body)
	}
}

func TestBadAccessIsNamedWithoutItsTokens(t *testing.T) {
	dir := t.TempDir()
	short := filepath.Join(dir, "short")
	certtest.Write(t, short, []byte(tokenA+"\nsecret\n"))
	for _, tt := range []struct {
		name   string
		access httpapi.Access
		want   []string
	}{
		{"tokens", httpapi.Access{Tokens: []string{"secret", tokenA, "secret with spaces", strings.Repeat("x", 600)}}, []string{"Tokens[0] has 6 characters", "Tokens[2]", "Tokens[3] has 600"}},
		{"too many", httpapi.Access{Tokens: make([]string, 17)}, []string{"17 tokens: the limit is 16"}},
		{"a file that is missing", httpapi.Access{TokenFile: filepath.Join(dir, "missing")}, []string{"TokenFile", "missing"}},
		{"a line of the file", httpapi.Access{TokenFile: short}, []string{"line 2 has 6 characters"}},
		{"half a key pair", httpapi.Access{TLS: httpapi.TLS{CertFile: "x"}}, []string{"CertFile and TLS.KeyFile must be set together"}},
		{"clients without TLS", httpapi.Access{TLS: httpapi.TLS{ClientCAFile: "x"}}, []string{"ClientCAFile needs"}},
		{"names without clients", httpapi.Access{TLS: httpapi.TLS{ClientNames: []string{""}}}, []string{"ClientNames needs", "empty name"}},
		{"key files that are missing", httpapi.Access{TLS: httpapi.TLS{CertFile: filepath.Join(dir, "a"), KeyFile: filepath.Join(dir, "b")}}, []string{"TLS", "open " + filepath.Join(dir, "a")}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			conf := httpapi.Config{
				Addr: "127.0.0.1:0", Health: httpapi.NewHealth(httpapi.HealthConfig{}), Cluster: &fakeCluster{}, Shards: &fakeShards{},
				SeedNodes: http.NotFoundHandler(), Access: tt.access,
			}
			s, err := httpapi.New(context.Background(), conf)
			if err == nil {
				s.Unbind()
				t.Fatal("got nil, want an error")
			}

			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q in it", err, want)
				}
			}

			if strings.Contains(err.Error(), "secret") {
				t.Errorf("the error shows a token: %v", err)
			}
		})
	}
}
