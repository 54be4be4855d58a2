package sqlite

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// nodeEnv tells a process of the test binary that it is the node, and where its file is.
const nodeEnv = "HOLDFAST_TEST_SQLITE_NODE"

// node is another process that has the journal open. It appends an event for each line
// that it is sent, and answers when that was acknowledged.
type node struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

// startNode starts the calling test again as a node, which calls serveNode.
func startNode(t *testing.T, path string) *node {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+regexp.QuoteMeta(t.Name())+"$", "-test.v")
	cmd.Env = append(os.Environ(), nodeEnv+"="+path)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	n := &node{cmd, in, bufio.NewScanner(out)}
	t.Cleanup(n.kill)
	return n
}

// append returns when one more event is acknowledged.
func (n *node) append(t *testing.T) {
	t.Helper()
	if _, err := io.WriteString(n.in, "append\n"); err != nil {
		t.Fatal(err)
	}
	var seen []string
	for n.out.Scan() {
		if n.out.Text() == "acknowledged" {
			return
		}
		seen = append(seen, n.out.Text())
	}
	t.Fatalf("the node has ended:\n%s", strings.Join(seen, "\n"))
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill()
	_ = n.cmd.Wait() // "signal: killed"
}

func serveNode(t *testing.T, s *Store) {
	t.Helper()
	tok := claim(t, s)
	lines := bufio.NewScanner(os.Stdin)
	for seq := uint64(0); lines.Scan(); seq++ {
		mustAppend(t, s, newAppend(tok, "a", seq, "x"))
		_, _ = fmt.Fprintln(os.Stdout, "acknowledged")
	}
}

func TestFileOpenUnderAnotherNameIsRejected(t *testing.T) {
	slowtest.Skip(t)
	if path := os.Getenv(nodeEnv); path != "" {
		serveNode(t, openStore(t, Config{Path: path}))
		return
	}

	path := filepath.Join(t.TempDir(), "journal.db")
	n := startNode(t, path)
	n.append(t)
	if err := os.Link(path, path+".link"); err != nil {
		t.Fatal(err)
	}

	s, err := Open(t.Context(), Config{Path: path + ".link"})
	if err == nil {
		_ = s.Close()
	}
	if !errors.Is(err, errOtherName) || !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("got %v, want that it is open under another name", err)
	}
	if got := length(t, openStore(t, Config{Path: path}), "a"); got != 1 {
		t.Errorf("under its own name: got %d events, want 1", got)
	}
}

func TestAllNamesOfAFileAreOneJournal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	s := openStore(t, Config{Path: path})
	tok := claim(t, s)
	names, err := []string{path, path + ".hard"}, os.Link(path, path+".hard")
	if runtime.GOOS != "windows" { // there, a symbolic link needs a privilege
		names, err = append(names, path+".soft"), errors.Join(err, os.Symlink(path, path+".soft"))
	}
	if err != nil {
		t.Fatal(err)
	}

	for n, name := range names {
		other := openStore(t, Config{Path: name})
		mustAppend(t, other, newAppend(tok, "a", uint64(n), "x"))
		if got := length(t, s, "a"); got != n+1 {
			t.Errorf("written as %s: got %d events, want %d", filepath.Base(name), got, n+1)
		}
	}
}

// TestTailsLeaveTheConnectionsOfEntitiesAlone: as many tails as there may be run.
func TestTailsLeaveTheConnectionsOfEntitiesAlone(t *testing.T) {
	s := openStore(t, Config{Readers: 1})
	var busy []*sql.Conn
	for range tailers {
		conn, err := s.tailers.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		busy = append(busy, conn)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := s.Tail(ctx, journal.Slice{Type: shard.Type}, "", 0)
		ended <- err
	}()
	if got := length(t, s, "a"); got != 0 {
		t.Errorf("got %d events, want 0", got)
	}

	cancel()
	if err := <-ended; !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("one tail more: got %v, want ErrUnavailable", err)
	}
	for _, conn := range busy {
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
}
