//go:build pekko

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestCutover follows the guide's procedure with two imports. Between them, the real Pekko service changes durable states,
// deletes events and snapshots, and creates accounts. The new service's responses must then equal Pekko's report.
func TestCutover(t *testing.T) {
	ctx, server := t.Context(), faulttest.Must(pgtest.Start("fsync=off"))
	defer func() { _ = server.Remove() }()
	store, reportFile := "postgres://holdfast@"+server.Addr()+"/postgres?sslmode=disable", filepath.Join(t.TempDir(), "report.json")
	bank, tool := buildtest.Program(t, "examples/from-pekko"), buildtest.Program(t, "cmd/holdfast")
	try := func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env = "pekko", append(append(os.Environ(), server.Env()...), "HOLDFAST_STORE="+store)
		began := time.Now()
		out, err := cmd.CombinedOutput()
		t.Logf("%s %s took %v:\n%s", filepath.Base(args[0]), args[1], time.Since(began).Round(time.Millisecond), out)
		return string(out), err
	}
	run := func(want string, args ...string) {
		if out, err := try(args...); err != nil || !strings.Contains(out, want) {
			t.Fatalf("got %v, want success and the output %q", err, want)
		}
	}
	pekko := func(accounts, commands string) {
		run("", "java", "-cp", "target/classes:target/dependency/*", "Bank", accounts, commands, reportFile)
	}

	run("", "mvn", "-q", "-B", "compile", "dependency:copy-dependencies")
	pekko("30", "1500")
	run("and 30 states", bank, "import", "--from", store)
	pekko("40", "700")
	run("rebuilding the view statements", bank, "import", "--from", store)
	run("added 0 events and 0 states", bank, "import", "--from", store)
	run("added 0 events and 1 states", bank, "import", "--from", store, "--replace", "Customer|a3")
	run("the hold is removed", tool, "journal", "resume", store)

	addrs := porttest.Addrs(t, 3)
	api, management := addrs[0], addrs[1]
	serving, stop := context.WithCancel(ctx)
	var node sync.WaitGroup
	defer node.Wait()
	defer stop()
	node.Go(func() {
		args := []string{
			"serve", "--store", store, "--advertise", "127.0.0.1", "--drain-idle", "1ms", "--log-level", "warn",
			"--api-addr", api, "--management-addr", management, "--cluster-addr", addrs[2],
		}
		if code := program().Run(serving, args, t.Output(), t.Output()); code != 0 {
			t.Errorf("the node exited with the code %d", code)
		}
	})
	waittest.Nil(t, "the service", func() error { return get(ctx, api, "/accounts/a0", new(Account)) })

	reports := readReports(reportFile)
	if len(reports) != 40 {
		t.Fatalf("Pekko has reported %d accounts, want 40", len(reports))
	}
	for id, want := range reports {
		var (
			account Account
			holder  Customer
			lines   []Line
		)
		for path, into := range map[string]any{"/accounts/%s": &account, "/customers/%s": &holder, "/accounts/%s/statement": &lines} {
			if err := get(ctx, api, fmt.Sprintf(path, id), into); err != nil {
				t.Fatal(err)
			}
		}
		want.compare(t, id, account, holder, lines)
	}

	if out, err := try(bank, "import", "--from", store); err == nil || !strings.Contains(out, "stop all its nodes") {
		t.Errorf("an import into the running service returned %v, want the advice to stop it", err)
	}
	if out, err := try(tool, "status", "--url", management); err != nil || strings.Contains(out, "were down") {
		t.Errorf("status returned %v, want no problem and no outage", err)
	}
}

func get(ctx context.Context, addr, path string, into any) error {
	response, err := http.DefaultClient.Do(faulttest.Must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)))
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s: %s", path, response.Status, body)
	}
	return json.Unmarshal(body, into)
}
