package holdfast

import (
	"bufio"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

// aloneEnv tells a process of the test binary that it is the node, and where its file is.
const aloneEnv = "HOLDFAST_TEST_ALONE"

// serveAlone is a program with one node. It says when it has served a call.
func serveAlone(t *testing.T, path string) {
	t.Helper()
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}

	counters := persistence.NewType("counter", func(sum, n int) int { return sum + n })
	add := persistence.Handle(counters, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	node, err := Start(t.Context(), Config{
		Cluster: "alone", Entities: []sharding.Entity{counters}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		Logger: slog.New(slog.NewTextHandler(os.Stdout, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}

	sum, err := add.Ask(t.Context(), node, "a", 1)
	fmt.Println("sum", sum, err)
	select {} // until it is killed
}

// TestKilledSingleNodeIsReplacedImmediately checks that the next process does not wait for a session to expire, because
// the file lock proves that no other process has one.
func TestKilledSingleNodeIsReplacedImmediately(t *testing.T) {
	slowtest.Skip(t)
	if path := os.Getenv(aloneEnv); path != "" {
		serveAlone(t, path)
		return
	}

	dir, err := os.MkdirTemp("/dev/shm", "holdfast") //nolint:usetesting // the disk of a container may have no such locks
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for i := range 3 {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), aloneEnv+"="+filepath.Join(dir, "journal.db"))
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}

		var said strings.Builder
		sum := ""
		for lines := bufio.NewScanner(out); sum == "" && lines.Scan(); {
			sum, _ = strings.CutPrefix(lines.Text(), "sum ")
			if sum == lines.Text() {
				sum = ""
			}
			said.WriteString(lines.Text() + "\n")
		}

		_ = cmd.Process.Kill()
		_ = cmd.Wait() // "signal: killed"
		if want := fmt.Sprint(i+1, " <nil>"); sum != want {
			t.Fatalf("process %d: got sum %q, want %q:\n%s", i+1, sum, want, &said)
		}
		if strings.Contains(said.String(), "waiting until their sessions have expired") {
			t.Errorf("process %d waited:\n%s", i+1, &said)
		}
	}
}
