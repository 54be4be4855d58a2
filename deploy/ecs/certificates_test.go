package ecs_test

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// deployedImage replaces the aws command for a service that runs the image $IMAGE.
const deployedImage = `#!/bin/sh
case $* in
*"describe-stacks --stack-name bank "*) printf 'status\t\tUPDATE_COMPLETE\nparameter\tImage\t%s\n' "$IMAGE" ;;
*describe-stacks*) echo None ;;
*) echo something ;;
esac
`

func TestKeptImageLacksCertificates(t *testing.T) {
	slowtest.Skip(t)
	if runtime.GOOS != "linux" {
		t.Skip("the scripts need bash 4")
	}

	dir := t.TempDir()
	if err := os.CopyFS(dir+"/deploy/ecs", os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	writeFile := func(name, text string) {
		if err := os.WriteFile(dir+name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	planUpdate := func(image string, wantWarning bool, settings ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{dir + "/deploy/ecs/up", "bank", "--dry-run"}, settings...)...)
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "IMAGE=" + image}
		out, err := cmd.CombinedOutput()
		if err != nil || strings.Contains(string(out), "rds.pem") != wantWarning {
			t.Errorf("got %v, want a plan with warning=%v:\n%s", err, wantWarning, out)
		}
		return string(out)
	}

	const store = "Store=postgres://bank@db.example.com/bank?sslmode=verify-full"
	writeFile("/aws", deployedImage)
	writeFile("/deploy/ecs/rds.pem", "first bundle")
	planUpdate("bank:1", true, store)

	rebuilt := regexp.MustCompile(`bank:\S+`).FindString(planUpdate("bank:1", false))
	planUpdate(rebuilt, false, store)

	writeFile("/deploy/ecs/rds.pem", "second bundle")
	planUpdate(rebuilt, true, store)
}
