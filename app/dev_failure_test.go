package app

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
)

// The terminal shows the cause of a failure, taken only from the output of the process that has failed.
func TestDevReportsWhyANodeFailed(t *testing.T) {
	const earlier = "shop: an earlier error\npanic: an earlier panic\n"
	for _, tt := range []struct {
		name, output string
		code         int
		want         string
	}{
		{"error", "hello\nshop: no queue\ntime=1 msg=late\n", 1, "(exit code 1)\n  shop: no queue (see LOG)\n"},
		{"store", "shop: not a database\n", 15, "(exit code 15)\n  shop: not a database (see LOG)\n"},
		{"two errors", "shop: no queue\nno mail\n", 1, "(exit code 1)\n  shop: no queue\n  no mail (see LOG)\n"},
		{"log.Fatal", "hello\ntime=1 msg=no-queue\n", 1, "(exit code 1)\n  time=1 msg=no-queue (see LOG)\n"},
		{"os.Exit", "time=1 msg=hello\nno queue\nno mail\n", 3, "(exit code 3)\n  no queue\n  no mail (see LOG)\n"},
		{"no output", "", 3, "(exit code 3)\n"},
		{"superseded", "", 17, "(exit code 17)\n  " + sharedStoreHint + "\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d, terminal := newTestDev(t)
			runProcess(d, earlier, exitFailure)
			d.onNodeStarted("node-1", 2)
			terminal.Reset()

			_, _ = io.WriteString(d.out.Writer("node-2"), "shop: the error of another node\n")
			_, _ = io.WriteString(d.out.Writer("node-1"), tt.output)
			d.onNodeExited("node-1", tt.code)
			want := "node-1 failed to start " + strings.ReplaceAll(tt.want, "LOG", shortPath(d.logName()))
			if got := terminal.String(); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestDevReportsExitOfReadyNode(t *testing.T) {
	for code, want := range map[int]string{
		-1: "node-1 died; restarted as pid 2\n",
		0:  "node-1 stopped; restarted as pid 2\n",
		15: "node-1 lost its store and stopped; restarted as pid 2\n  shop: the cause (see LOG)\n",
		17: "node-1 was replaced by a newer cluster and stopped; restarted as pid 2\n" +
			"  shop: the cause (see LOG)\n  " + sharedStoreHint + "\n",
	} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			d, terminal := newTestDev(t)
			d.onNodeStarted("node-1", 1)
			d.onReadinessChanged(t.Context(), "node-1", true)
			_, _ = io.WriteString(d.out.Writer("node-1"), "shop: the cause\n")
			d.onNodeExited("node-1", code)
			d.onNodeStarted("node-1", 2)

			if got, want := terminal.String(), strings.ReplaceAll(want, "LOG", shortPath(d.logName())); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// On Windows, taskkill causes exit code 1. The node's last log record is unrelated to that.
func TestDevReportsTaskkillAsDeath(t *testing.T) {
	d, terminal := newTestDev(t)
	d.onNodeStarted("node-1", 1)
	d.onReadinessChanged(t.Context(), "node-1", true)
	_, _ = io.WriteString(d.out.Writer("node-1"), "time=1 msg=hello\n")
	d.onNodeExited("node-1", exitFailure)
	d.onNodeStarted("node-1", 2)

	want := "node-1 stopped with exit code 1; restarted as pid 2\n  time=1 msg=hello (see " + shortPath(d.logName()) + ")\n"
	if runtime.GOOS == "windows" {
		want = "node-1 died; restarted as pid 2\n"
	}
	if got := terminal.String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func newTestDev(t *testing.T) (d *dev, terminal *strings.Builder) {
	t.Helper()
	terminal = new(strings.Builder)
	d, err := (&devFlags{Data: Path(t.TempDir())}).newDev(terminal, Dev{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.close(); err != nil {
			t.Error(err)
		}
	})
	d.program = "shop"
	return d, terminal
}

// runProcess notifies d of a process of node-1 that writes output and exits.
func runProcess(d *dev, output string, code int) {
	d.onNodeStarted("node-1", 1)
	_, _ = io.WriteString(d.out.Writer("node-1"), output)
	d.onNodeExited("node-1", code)
}
