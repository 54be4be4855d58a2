//go:build system || compat || record

package compat

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
)

// checkStore runs the command check-store of a program, and expects an exit code.
func checkStore(t *testing.T, want int, program, store string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, append([]string{"check-store", "--setup", "--store", store}, args...)...)
	cmd.Env = environment()
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != want || (want == 0 && bytes.Contains(out, []byte("note "))) {
		t.Errorf("check-store: got %v, want the exit code %d and no notes:\n%s", err, want, out)
	}
}

func TestCheckStoreOfReleases(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		for demo, args := range map[string][]string{"bank": nil, "chat": {chatSecret}} {
			file := filepath.Join(r.copy(t, demo), demo+".sqlite")
			checkStore(t, 0, built(t, "demo-"+demo), "sqlite://"+file, args...)
			want, _ := os.ReadFile(r.path(demo + "/" + demo + ".sqlite"))
			if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
				t.Errorf("check-store has changed the store of the %s: %v", demo, err)
			}
		}
	})
}

// An update to a release with a renamed field stalls at its first node, and no request fails.
func TestUpdateWithRenamedField(t *testing.T) {
	program, addrs := buildtest.Program(t, "internal/dev/compat/renames"), porttest.Addrs(t, 9)
	store := "sqlite://" + filepath.Join(t.TempDir(), "journal.sqlite")
	args := []string{"--store=" + store, "--contact-points=" + addrs[1], "--required-contact-points=1"}
	old := []*node{serveAt(t, addrs[:3], program, args...), serveAt(t, addrs[3:6], program, args...)}
	checkStore(t, 1, program, store) // it is empty
	next := launch(t, addrs[6:], program, append(args, "--renamed")...)
	for balance, exited := 1, false; !exited; balance++ {
		select {
		case <-next.ready:
			t.Fatal("the new release has started")
		case <-next.done:
			exited = true
		default:
		}
		for id := range 12 {
			deposit := request{Method: http.MethodPost, Path: fmt.Sprint("/accounts/", id), Key: fmt.Sprint(balance), Body: map[string]any{}}
			if got := old[id%2].must(t, deposit)["Amount"]; fmt.Sprint(got) != fmt.Sprint(balance) {
				t.Fatalf("account %d: got %v, want %d", id, got, balance)
			}
		}
	}

	if next.cmd.ProcessState.ExitCode() != 13 || !strings.Contains(next.String(), "HOLDFAST_ACCEPT_CHANGES=account/event:Amount=Cents") {
		t.Errorf("got %v, want the exit code 13 and a message with the fields", next.err)
	}
	checkStore(t, 0, program, store)
	checkStore(t, 3, program, store, "--renamed")
}
