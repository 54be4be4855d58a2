//go:build linux && ecslab

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// The tasks of the chat know of each other by the name alone that Cloud Map keeps.
func TestDeployedChatDiscoversPeersByDNS(t *testing.T) {
	t.Setenv("CGO_ENABLED", "0") // there is no loader in a task
	program, chat, operator, at := buildtest.Program(t, "cmd/ecslab"), buildtest.Program(t, "cmd/demo-chat"), buildtest.Program(t, "cmd/holdfast"), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	ecslab := func(command string, args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, program, append([]string{command, "--dir", at}, args...)...)
	}
	up := ecslab("up", "--template", "../../deploy/ecs/chat.yaml", "--stack", "chat", "--program", chat, "--compress", "15",
		"--check-interval", "1s", "--env", "HOLDFAST_CHAT_TOKEN_SECRET="+strings.Repeat("s", 32))
	up.Stderr = t.Output()
	said, err := up.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := up.Process.Signal(syscall.SIGINT); err != nil {
			t.Error(err)
		}
		if err := up.Wait(); err != nil {
			t.Errorf("the lab ended with %v", err)
		}
	}()

	for lines := bufio.NewScanner(said); ; {
		if !lines.Scan() {
			t.Fatalf("the service did not become whole: %v", lines.Err())
		}
		if strings.Contains(lines.Text(), "the service is whole") {
			break
		}
	}

	ask := func(into any, cmd *exec.Cmd) {
		t.Helper()
		out, err := cmd.Output()
		if err == nil {
			err = json.Unmarshal(out, into)
		}
		if err != nil {
			t.Fatalf("%v: %v", cmd.Args, err)
		}
	}
	var status lab.Status
	ask(&status, ecslab("status", "--json"))
	if len(status.Tasks) != 3 {
		t.Fatalf("got %+v, want the three first tasks", status.Tasks)
	}

	for _, task := range status.Tasks {
		var view struct{ Members []json.RawMessage }
		ask(&view, ecslab("exec", "--", operator, "members", "--json", "--url", "http://"+task.Addr.String()+":9002"))
		if len(view.Members) != 3 {
			t.Errorf("%s sees %d members, want 3", task.Addr, len(view.Members))
		}
	}
}
