package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/cmd/internal/demotest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// testRole is the environment variable that makes the test binary act as a program.
const testRole = "DEMO_BANK_TEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(testRole) {
	case "fake node":
		os.Exit(fakeNode(os.Args[1:]))
	case "node":
		setenv("HOLDFAST_REQUEST_TIMEOUT", "50s") // on a busy machine a failover may take long
		main()
	}
	setenv(testRole, "node") // inherited by child processes; parallel tests cannot set it themselves
	// Most wait for processes, not for a processor.
	if err := flag.Set("test.parallel", "4"); err != nil { // -parallel replaces it
		panic(err)
	}
	os.Exit(m.Run())
}

func setenv(name, value string) {
	if err := os.Setenv(name, value); err != nil {
		panic(err)
	}
}

// fakeNode parses the command line of serve, responds with its zone on the API and management
// ports, and exits on SIGTERM.
func fakeNode(args []string) int {
	p := program()
	p.Setup = func(ctx context.Context, env *app.Env) error {
		c := env.Config
		for _, addr := range []string{c.HTTP.Addr, net.JoinHostPort(c.BindHost, strconv.Itoa(c.ManagementPort))} { // ready once both listen
			l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
			if err != nil {
				return err
			}
			go func() {
				fmt.Println(http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.Zone) })))
			}()
		}
		<-ctx.Done()
		fmt.Println("stopping")
		os.Exit(0)
		return nil
	}
	p.Config.Journal = memory.New()
	return p.Run(context.Background(), args, os.Stdout, os.Stderr)
}

type devRun struct {
	*demotest.Dev

	data string
}

// startDev runs dev with this test binary as its nodes, and waits until all are ready.
func startDev(t *testing.T, role string, nodes int, data string, flags ...string) *devRun {
	t.Helper()
	if role != "node" {
		t.Setenv(testRole, role)
	}
	d := &devRun{demotest.Start(t, program(), nodes, data, append(flags, "--verbose")...), data}
	d.Out.Find(t, `Ctrl-C stops`, 1)
	return d
}

// send sends a request through dev's load balancer, on a new connection so that any node may get it. It uses
// POST if there is a body.
func (d *devRun) send(t *testing.T, path, key, body string) (status int, answer string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}

	req, err := http.NewRequestWithContext(ctx, method, fmt.Sprintf("http://127.0.0.1:%d%s", d.Base, path), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Idempotency-Key", key)
	if status, answer, err = do(req); err != nil {
		t.Fatal(err)
	}
	return status, answer
}

// owner returns the node that runs an account, by its id.
func (d *devRun) owner(t *testing.T, id string) int {
	t.Helper()
	var node int
	waittest.Until(t, "the account to run", func() bool {
		_, body, err := fetch(t.Context(), fmt.Sprintf("http://127.0.0.1:%d/cluster/shards/account", d.Base+102))
		var list struct {
			Rows []struct {
				Owner struct {
					Addr string `json:"addr"`
				} `json:"owner"`
			} `json:"rows"`
		}
		if err != nil || json.Unmarshal([]byte(body), &list) != nil || len(list.Rows) == 0 {
			return false
		}
		_, port, _ := strings.Cut(list.Rows[sharding.ShardOf(id, len(list.Rows))].Owner.Addr, ":")
		number, err := strconv.Atoi(port)
		node = (number - d.Base) / 100
		return err == nil
	})
	return node
}

func (d *devRun) get(t *testing.T) string {
	t.Helper()
	_, answer := d.send(t, "/", "", "")
	return answer
}

// TestBankSurvivesFaults is the tutorial: real nodes, real journal.
func TestBankSurvivesFaults(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	data := t.TempDir() + "/data"
	expect := func(d *devRun, path, key, body, want string) {
		t.Helper()
		if status, got := d.send(t, path, key, body); status != http.StatusOK || got != want+"\n" {
			t.Errorf("%s %s: got %d %s, want 200 %s", path, body, status, got, want)
		}
	}
	d := startDev(t, "node", 3, data)
	expect(d, "/accounts/42/deposit", "k1", `{"amount":100}`, `{"accountNo":"42","balance":100,"sequence":1,"transactionId":"k1"}`)
	expect(d, "/accounts/42/withdraw", "k2", `{"amount":30}`, `{"accountNo":"42","balance":70,"sequence":2,"transactionId":"k2"}`)

	// The node that has the account is killed, and then all others, too, if many kills are
	// wanted.
	d.Out.Find(t, `step="voter added"`, 2)
	victims := []int{d.owner(t, "tenant-a/42")}
	if os.Getenv("HOLDFAST_CHAOS_KILLS") != "" {
		victims = append(victims, victims[0]%3+1, (victims[0]+1)%3+1)
	}

	for i, n := range victims {
		d.Signal(t, n, syscall.SIGKILL)
		expect(d, "/accounts/42", "", "", `{"accountNo":"42","balance":70,"sequence":2}`)
		d.Out.Find(t, fmt.Sprintf(`node-%d .*msg="node is ready"`, n), 2)
		// Two of three voters must stay alive, so wait until the new node is a voter.
		d.Out.Find(t, `step="voter added"`, 3+i)
	}

	// A repeated request gets the recorded reply.
	expect(d, "/accounts/42/deposit", "k1", `{"amount":100}`, `{"accountNo":"42","balance":100,"sequence":1,"transactionId":"k1"}`)
	d.Stop()
	if err := <-d.Done; err != nil {
		t.Fatalf("dev: got %v, want nil", err)
	}

	if runtime.GOOS == "windows" {
		t.Skip("on Windows, dev kills its nodes, so a restart on other ports would wait for their lease")
	}
	d.Out.Find(t, `exited" node=node-\d pid=\d+ state="exit status 0"`, 3)

	d = startDev(t, "node", 3, data)
	expect(d, "/accounts/42", "", "", `{"accountNo":"42","balance":70,"sequence":2}`)
}
