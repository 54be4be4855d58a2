//go:build system && linux

package onecs

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

func serveOperation[In, Out any](call func(context.Context, *In, ...func(*ecs.Options)) (*Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		_ = json.NewDecoder(r.Body).Decode(&in)
		out, _ := call(r.Context(), &in)

		var fields any
		text, _ := json.Marshal(out)
		_ = json.Unmarshal(text, &fields)
		_ = json.NewEncoder(w).Encode(convertForCLI(fields))
	}
}

func (f *fargate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	map[string]http.HandlerFunc{
		"DescribeServices": serveOperation(f.DescribeServices), "UpdateService": serveOperation(f.UpdateService),
		"ListTasks": serveOperation(f.ListTasks), "DescribeTasks": serveOperation(f.DescribeTasks),
	}[operation](w, r)
}

func (f *fargate) readState() (tasks, updates int, deployed time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.listRunning()), len(f.updates), f.deployed
}

type account struct{ Balance, Sequence int }

// bank implements the account routes of the demo bank.
type bank struct {
	// intercept may change an account before a request. If it returns a status other than 0, the request fails.
	intercept func(*account) int

	mu       sync.Mutex
	accounts map[string]account
	replies  map[string]*account // by key; nil for a rejection
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct{ Amount int }
	_ = json.NewDecoder(r.Body).Decode(&in)
	id, action, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/accounts/"), "/")
	if action == "withdraw" {
		in.Amount = -in.Amount
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	a, key := b.accounts[id], r.Header.Get("Idempotency-Key")
	if status := b.intercept(&a); status != 0 {
		http.Error(w, `{"code":"intercepted"}`, status)
		return
	}

	reply, repeated := b.replies[key]
	if action == "" {
		reply = &a
	} else if !repeated && a.Balance+in.Amount >= 0 {
		a = account{a.Balance + in.Amount, a.Sequence + 1}
		reply = &a
	}

	b.accounts[id], b.replies[key] = a, reply

	if reply == nil {
		http.Error(w, `{"code":"short-balance"}`, http.StatusConflict)
		return
	}
	_ = json.NewEncoder(w).Encode(reply)
}

// commandTest runs the chaos command against a simulated service with a TLS endpoint.
type commandTest struct {
	service            *fargate
	bank               *bank
	dir, api, endpoint string
	cmd                *exec.Cmd
	output             strings.Builder
}

func newCommandTest(t *testing.T, drain time.Duration) *commandTest {
	c := &commandTest{service: newFargate(drain), dir: t.TempDir()}
	c.bank = &bank{intercept: func(*account) int { return 0 }, accounts: map[string]account{}, replies: map[string]*account{}}
	api, endpoint := httptest.NewServer(c.service), httptest.NewTLSServer(c.bank)
	t.Cleanup(api.Close)
	t.Cleanup(endpoint.Close)
	c.api, c.endpoint = api.URL, endpoint.URL+"/"

	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: endpoint.Certificate().Raw})
	checkError(t, "certificate", os.WriteFile(c.dir+"/root.pem", root, 0o600), "")
	return c
}

func (c *commandTest) start(t *testing.T, flags ...string) {
	args := strings.Fields("run --target=ecs --cluster=c --service=bank --scenario=roll-all --connections=keep-alive --rate=100 --name=run --yes")
	c.cmd = exec.CommandContext(t.Context(), buildtest.Program(t, "cmd/chaos"), append(append(args, "--out="+c.dir, "--endpoint="+c.endpoint), flags...)...)
	c.cmd.Env = []string{
		"HOME=" + c.dir, "SSL_CERT_FILE=" + c.dir + "/root.pem", "AWS_ENDPOINT_URL=" + c.api, "AWS_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true",
	}

	c.output.Reset()
	c.cmd.Stdout, c.cmd.Stderr = &c.output, &c.output
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
}

func (c *commandTest) checkExit(t *testing.T, code int, text string) {
	t.Helper()
	if err := c.cmd.Wait(); c.cmd.ProcessState.ExitCode() != code || !strings.Contains(c.output.String(), text) {
		t.Fatalf("got %v, want exit code %d and %q:\n%s", err, code, text, &c.output)
	}
}

// checkVerdict is like checkExit, and also checks that the page agrees.
func (c *commandTest) checkVerdict(t *testing.T, code int, text string) {
	t.Helper()
	c.checkExit(t, code, text)

	page, err := os.ReadFile(c.dir + "/run.html")
	if want := []string{`"verdict">no violations`, `"verdict bad">`, `">incomplete<`}[code]; !strings.Contains(string(page), want) {
		t.Errorf("the page lacks %s (error: %v)", want, err)
	}
}

func (c *commandTest) signalAtCount(t *testing.T, count int, s os.Signal) {
	waittest.Until(t, "the number of tasks", func() bool {
		tasks, _, _ := c.service.readState()
		return tasks == count
	})
	checkError(t, "signal", c.cmd.Process.Signal(s), "")
}

func TestSecondRunPasses(t *testing.T) {
	c := newCommandTest(t, time.Second) // a run is incomplete unless a request is sent during the deployment
	for range 2 {
		c.start(t)
		c.checkVerdict(t, 0, "")
	}
}

func TestFailureWhileTasksDrain(t *testing.T) {
	c, failed := newCommandTest(t, 12*time.Second), false
	c.service.stale = time.Second
	c.bank.intercept = func(*account) int {
		if _, _, deployed := c.service.readState(); !failed && !deployed.IsZero() && time.Since(deployed) > 10*time.Second {
			failed = true
			return http.StatusServiceUnavailable
		}
		return 0
	}

	c.start(t)
	c.checkVerdict(t, 1, "VIOLATION none failed")
}

func TestLostDepositWithoutStore(t *testing.T) {
	c, lost := newCommandTest(t, time.Second), false
	c.bank.intercept = func(a *account) int {
		if _, updates, _ := c.service.readState(); !lost && updates > 0 && a.Sequence == 1 {
			*a, lost = account{}, true
		}
		return 0
	}

	c.start(t)
	c.checkVerdict(t, 1, "VIOLATION linearizable")
}

func TestRollbackIsIncomplete(t *testing.T) {
	c := newCommandTest(t, 0)
	c.service.rewrite = func(all []types.Deployment) []types.Deployment {
		all[0].RolloutState = "FAILED"
		return all
	}

	c.start(t, "--scenario=roll-all,stop")
	c.checkVerdict(t, 2, "fault 2, stop, was not started")
}

func TestWrongSettingsChangeNothing(t *testing.T) {
	c := newCommandTest(t, 0)
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()

	empty := open.FileURL(filepath.Join(c.dir, "empty.sqlite"))
	store, err := open.Open(t.Context(), empty, open.Config{Create: true})
	if err != nil {
		t.Fatal(err)
	}

	checkError(t, "Close", store.Close(), "")

	for want, flags := range map[string][]string{
		"inside the VPC":            {"--endpoint=" + broken.Listener.Addr().String()},
		"must be a demo bank":       {"--endpoint=" + other.URL},
		"this bank's store":         {"--store=" + empty},
		"empty.sqlite.missing":      {"--store=" + empty + ".missing"},
		"executable file not found": {"--exec", "--scenario=roll-all,kill"},
	} {
		c.start(t, flags...)
		c.checkVerdict(t, 2, want)
	}

	if _, updates, _ := c.service.readState(); updates > 0 {
		t.Errorf("got %d updates of the service, want none", updates)
	}
}

func TestHangupRestoresCount(t *testing.T) {
	// Under nohup, the command would inherit an ignored SIGHUP. It gets the default action if this process handles the signal.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	c := newCommandTest(t, time.Second)
	c.start(t, "--scenario=scale-3-9-3")
	c.signalAtCount(t, 9, syscall.SIGHUP)
	c.signalAtCount(t, 3, syscall.SIGHUP)
	c.checkVerdict(t, 2, "stopped by a signal")
}

func TestSecondInterruptExits(t *testing.T) {
	c := newCommandTest(t, time.Hour)
	c.start(t, "--scenario=scale-3-9-3")
	c.signalAtCount(t, 9, os.Interrupt)
	c.signalAtCount(t, 3, os.Interrupt)
	c.checkVerdict(t, 2, "--cluster c --service bank --desired-count 3")
}
