//go:build linux && ecslab

package ownservice

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestMain(m *testing.M) { task.Main(m.Run) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// findInFile returns the first group of a pattern's first match in a file.
func findInFile(t *testing.T, path, pattern string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)

	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has no match for %s:\n%s", path, pattern, text)
	}
	return match[1]
}

func runScript(t *testing.T, script string, env ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
	cmd.Env, cmd.Stdout = append(cmd.Environ(), env...), t.Output()
	cmd.Stderr = cmd.Stdout
	check(t, cmd.Run())
}

// installTools adds chaos, the lab's session plugin and an aws command for the lab to PATH.
func installTools(t *testing.T) {
	aws, err := exec.LookPath("aws")
	check(t, err)

	bin := filepath.Dir(buildtest.Program(t, "cmd/chaos"))
	check(t, os.WriteFile(bin+"/aws", fmt.Appendf(nil, "#!/bin/sh\nexec %q --endpoint-url \"$AWS_ENDPOINT_URL\" \"$@\"\n", aws), 0o755))
	check(t, os.Symlink(buildtest.Program(t, "ecslab/internal/sessionplugin"), bin+"/session-manager-plugin"))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
}

func TestOwnServiceOnECS(t *testing.T) {
	t.Setenv("CGO_ENABLED", "0")
	installTools(t)
	tool := buildtest.Program(t, "cmd/holdfast")
	root, err := filepath.Abs("../../..")
	check(t, err)

	guide, dir := root+"/docs/how-to/chaos-tests.md", t.TempDir()
	t.Chdir(dir)
	check(t, os.WriteFile("main.go", findInFile(t, root+"/README.md", "(?s)```go\n(.*?)```"), 0o600))
	check(t, os.WriteFile("chaos.http", findInFile(t, guide, "(?s)```http\n(.*?)```"), 0o600))
	runScript(t, `go mod init bank; go mod edit -require=$LIBRARY@v0.0.0-00010101000000-000000000000 -replace="$LIBRARY=$ROOT"; go build -mod=mod; ./bank deploy-files`,
		"LIBRARY=github.com/holdfast-go/holdfast", "ROOT="+root, "GOPROXY=off", "GOSUMDB=off", "GOWORK=off")

	parameters := map[string]string{"Image": "bank", "Vpc": "vpc-1", "Subnets": "subnet-1,subnet-2,subnet-3", "Faults": "true"}
	stack, err := template.Load(findInFile(t, "deploy/ecs/service.yaml", "(?s)(.*)"), template.Input{Stack: "bank", Parameters: parameters})
	check(t, err)
	image, err := task.FromBinary(t.TempDir(), "bank", dir+"/bank", "serve")
	check(t, err)
	check(t, os.Rename(tool, image.Root+"/holdfast"))

	timeline, err := os.Create("timeline")
	check(t, err)
	l, err := lab.New(t.Context(), lab.Config{Stack: stack, Image: image, Logs: root + "/.bin/own-service", Timeline: timeline, Compress: 15})
	check(t, err)
	stopped := make(chan error)
	go func() { stopped <- l.Run(t.Context()) }()
	t.Cleanup(func() { check(t, <-stopped) })
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	image.Name = "bank:next"
	l.AddImage(image)

	script := string(findInFile(t, guide, "```sh\n([^`]*chaos test .*--cluster.*)"))
	runScript(t, script+"\ngrep -q $IMAGE next.json", "IMAGE="+image.Name, "CLUSTER="+stack.Cluster, "ADDRESS=http://"+l.Endpoints()[0].String(),
		"AWS_ENDPOINT_URL=http://"+vpc.API().String(), "AWS_REGION="+stack.Input.Region, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "no_proxy=*", "NO_PROXY=*")

	// The lab's own records must confirm the faults and the rollback.
	events := []string{"revision 2", "COMPLETED", "code 137, unasked", `"paused`, "revision 1", "COMPLETED"}
	findInFile(t, "timeline", "(?s)("+strings.Join(events, ".*")+")")
	for _, s := range l.Status().Tasks {
		if s.Status == "RUNNING" && s.Revision != 1 {
			t.Errorf("got revision %d in task %s, want 1", s.Revision, s.ID)
		}
	}
}
