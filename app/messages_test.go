package app

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
)

func TestDevReportsWhyANodeFailed(t *testing.T) {
	d := &dev{cmd: &devFlags{Data: Path(t.TempDir())}}
	log := "node-1 | shop: an earlier error\nnode-1 | shop: the queue is gone\nnode-2 | shop: another error\nnode-1 | time=10:00:00 msg=starting\n"
	if err := os.WriteFile(d.logName(), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := d.describeFailure("node-1", exit{code: exitFailure}); !strings.HasPrefix(got, "\n  shop: the queue is gone (see ") {
		t.Errorf("failed: got %q, want the node's last error", got)
	}
	if got := d.describeFailure("node-1", exit{code: -1}); got != "" {
		t.Errorf("killed: got %q, want no cause", got)
	}
}

func TestDeployFilesListsRequiredSettings(t *testing.T) {
	var flags struct {
		Secret string `arg:"--secret,env:SHOP_SECRET,required"`
		Queue  string
		File   string `arg:"positional,required"`
	}
	got := describeSettings(deployfiles.Config{Required: requiredSettings(&flags)}, &flags, "deploy")
	for _, want := range []string{"set SHOP_SECRET in deploy/kubernetes/secrets/settings.env", "up: SettingShopSecret=SECRET_ARN\n", "without a positional argument,", "optional settings: --queue."} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}

func TestDevDistinguishesAPanicFromInvalidSettings(t *testing.T) {
	d := &dev{cmd: &devFlags{Data: Path(t.TempDir())}}
	log := "node-1 | panic: nil map\n" + strings.Repeat("node-1 | main.go:1\n", 30) + "node-2 | shop: --queue is empty\n"
	if err := os.WriteFile(d.logName(), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	refusal := errors.New("rejected")
	if err := d.explainRefusal("node-1", refusal); errors.Is(err, refusal) || !strings.Contains(err.Error(), "panic: nil map") {
		t.Errorf("panic: got %v, want the start of the panic", err)
	}
	if err := d.explainRefusal("node-2", refusal); err.Error() != "rejected\nshop: --queue is empty" {
		t.Errorf("invalid setting: got %v, want the refusal and the node's error", err)
	}
}

func TestDeployFilesWarnsOfARemovedStore(t *testing.T) {
	f := &deployFlags{Dir: "my files"}
	got := f.nextSteps(deployfiles.Config{Name: "shop", Tags: []string{"holdfast_nopostgres"}}, Program{}, nil)
	if !strings.Contains(got, "change HOLDFAST_STORE in shop.yaml") || !strings.Contains(got, `-k my\ files/kubernetes`) {
		t.Errorf("got %q, want a warning and an escaped path", got)
	}
}
