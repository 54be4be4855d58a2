package supervisor

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestNodesDieWithTheirParent(t *testing.T) {
	node := fake("parent", "parent")
	parent := exec.CommandContext(t.Context(), node.Path)
	parent.Env = node.Env
	checkChildDies(t, parent, (*os.Process).Kill)
}

// checkChildDies runs a process that starts a child in the role "calls" and prints "started". It passes that process
// to kill, and checks that the child exits.
func checkChildDies(t *testing.T, parent *exec.Cmd, kill func(*os.Process) error) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}()

	out := newLog()
	parent.Env, parent.Stdout = append(parent.Env, "CALL="+l.Addr().String()), out
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	out.wait(t, "started\n", 1)

	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.SetDeadline(time.Now().Add(waittest.Limit(t))); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the child did not call: %v", err)
	}
	if err := kill(parent.Process); err != nil {
		t.Fatal(err)
	}
	if err := parent.Wait(); err == nil {
		t.Error("parent: got a clean exit, want it killed")
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read from the child: got %v, want its end", err)
	}
}
