package app

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
)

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
	d := &dev{program: "shop", cmd: &devFlags{Data: Path(t.TempDir())}}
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
