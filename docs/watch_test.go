//go:build system

package docs_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

const watchedProgram = `package main

import (
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	pages = persistence.NewState[int]("page")
	read  = persistence.Query(pages, "read", func(int, struct{}) (string, error) { %s })
)

func routes(n *holdfast.Node) http.Handler {
	m := api.New(n)
	api.Handle(m, "GET /pages/{id}", read)
	return m
}

func main() {
	%s
	app.Main(holdfast.Config{Cluster: "bank", Entities: []sharding.Entity{pages}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
`

// crashOnRequest makes the node that gets the given address panic outside a handler when a client connects.
const crashOnRequest = `package main

import (
	"net"
	"os"
)

func init() {
	if os.Args[1] != "serve" {
		return
	}
	if l, err := net.Listen("tcp", %q); err == nil {
		go func() {
			l.Accept()
			panic("outside a handler")
		}()
	}
}
`

// The program first panics in a handler and in a goroutine, then does not compile, then does not start, then
// imports a package that does not exist yet, and is finally correct.
func TestDevWatchesSource(t *testing.T) {
	if testing.Short() {
		t.Skip("builds programs")
	}
	t.Parallel()
	dir, base := t.TempDir(), porttest.Row(t, 400)
	requireThisModule(t, dir)
	write := func(name, text string) {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	save := func(handler, startup string) { write("main.go", fmt.Sprintf(watchedProgram, handler, startup)) }
	want := func(status int, body string) {
		t.Helper()
		for id := range 6 {
			resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/pages/%d", base, id)) //nolint:noctx // the node has a timeout
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != status || !strings.Contains(string(got), body) {
				t.Fatalf("got %d %s, %v; want %d and %s", resp.StatusCode, got, err, status, body)
			}
			http.DefaultClient.CloseIdleConnections()
		}
	}
	save(`panic("not written yet")`, "")
	crashAddr := fmt.Sprintf("127.0.0.1:%d", base+50)
	write("crash.go", fmt.Sprintf(crashOnRequest, crashAddr))
	inTutorial(t, dir, "run", "-exec", "cp", ".", "bank")
	output := startDev(t, dir, "bank", base, "--watch", "--nodes=3")
	want(http.StatusInternalServerError, "failed")
	found(t, output, `(?s)(user code panicked: [^\n]*not written yet.*\n  at main\.[^\n]*main\.go:15\))`)

	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", crashAddr)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	found(t, output, `(restarted as pid \d+\n  panic: outside a handler)`)

	save(`return 1, nil`, "")
	found(t, output, `(?s)(main\.go:15:.*The nodes keep running the previous build)`)
	want(http.StatusInternalServerError, "failed")

	save(`return "unreachable", nil`, `_ = map[int]*holdfast.Config{}[0].Cluster`)
	found(t, output, `(?s)(node-1 exited during startup.*nil pointer dereference.*All nodes run the previous build)`)
	if text, err := os.ReadFile(output); err != nil || strings.Count(string(text), "not written yet") != 1 {
		t.Errorf("got %v, want the panic once in:\n%s", err, text)
	}

	want(http.StatusInternalServerError, "failed")

	write("label.go", "package main\n\nimport _ \"example.com/bank/extra/label\"\n")
	save(`return "hello", nil`, "")
	found(t, output, `(?s)(example\.com/bank/extra/label.*The nodes keep running the previous build)`)
	write("extra/label/label.go", "package label\n")
	found(t, output, `(All nodes run the new build)`)
	want(http.StatusOK, "hello")
}
