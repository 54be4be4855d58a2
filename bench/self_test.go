package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// roles are what this program is besides the benchmarks: a process whose
// environment has one of these variables does that with the variable's value, until
// its standard input ends.
func roles() map[string]func(spec string) error {
	return map[string]func(string) error{childEnv: runChild, appenderEnv: runAppender, bareBankEnv: runBareBank, streamsEnv: runStreams, typesEnv: runTypes}
}

func TestMain(m *testing.M) {
	for env, run := range roles() {
		spec := os.Getenv(env)
		if spec == "" {
			continue
		}
		if err := run(spec); err != nil {
			fmt.Fprintln(os.Stderr, "bench process:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// self is this program in one of its roles, a process of its own.
type self struct {
	in     io.WriteCloser
	out    *bufio.Reader
	cmd    *exec.Cmd
	killed bool
}

// startSelf starts one for the life of tb. spec becomes JSON.
func startSelf(tb testing.TB, env string, spec any) *self {
	tb.Helper()
	value, err := json.Marshal(spec)
	if err != nil {
		tb.Fatal(err)
	}

	path, err := os.Executable()
	if err != nil {
		tb.Fatal(err)
	}
	p := &self{cmd: exec.CommandContext(context.Background(), path)} // ended by its standard input
	p.cmd.Env = append(os.Environ(), env+"="+string(value))
	p.cmd.Stderr = os.Stderr
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}

	p.out = bufio.NewReader(out)
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		tb.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() {
		_ = p.in.Close()
		late := time.AfterFunc(waittest.Limit(tb), func() { _ = p.cmd.Process.Kill() })
		defer late.Stop()
		if err := p.cmd.Wait(); err != nil && !p.killed {
			tb.Errorf("process of the benchmark: %v", err)
		}
	})
	return p
}

// read reads the next line of what the process says into to.
func (p *self) read(tb testing.TB, to any) {
	tb.Helper()
	line, err := p.out.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, to)
	}
	if err != nil {
		tb.Fatalf("a process of the benchmark does not go on: %q, %v", line, err)
	}
}

// kill ends the process as a crash does.
func (p *self) kill(tb testing.TB) {
	tb.Helper()
	p.killed = true
	if err := p.cmd.Process.Kill(); err != nil {
		tb.Fatal(err)
	}
}
