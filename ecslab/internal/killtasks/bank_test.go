//go:build linux && ecslab

package killtasks

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestMain(m *testing.M) { task.Main(m.Run) }

// awsWrapper responds instead of STS and CloudFormation, which the lab lacks, and otherwise runs the real aws command.
const awsWrapper = `#!/bin/sh
case $1 in
sts) echo 123456789012 ;;
cloudformation) printf 'output\tClusterName\t%%s\n' "$CLUSTER" ;;
*) exec %q --endpoint-url "$AWS_ENDPOINT_URL" "$@" ;;
esac
`

// bank is a deployment in the lab, and a directory in which the guide's commands run.
type bank struct {
	*lab.Lab

	dir, guide string
	env        []string
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(text)
}

// findInGuide returns the first group of a pattern's first match in the guide.
func (b *bank) findInGuide(t *testing.T, pattern string) string {
	t.Helper()
	match := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(b.guide)
	if match == nil {
		t.Fatalf("the guide has no match for %s", pattern)
	}
	return match[1]
}

// deployBank starts the lab with the guide's parameters. Operators get only the actions of the guide's policy.
func deployBank(t *testing.T) *bank {
	t.Setenv("CGO_ENABLED", "0")
	root, err := filepath.Abs("../../..")
	check(t, err)
	b := &bank{dir: filepath.Join(root, ".bin/kill-tasks"), guide: strings.ReplaceAll(readFile(t, root, "docs/how-to/kill-tasks-on-ecs.md"), "\\\n", "")}
	b.installTools(t, root)
	t.Logf("the reports, logs and timeline are in %s", b.dir)

	parameters := map[string]string{"Image": "bank:1", "Vpc": "vpc-1", "Subnets": "subnet-1,subnet-2,subnet-3"}
	for setting := range strings.FieldsSeq(b.findInGuide(t, `^deploy/ecs/up bank (.*)`)) {
		name, value, _ := strings.Cut(setting, "=")
		parameters[name] = value
	}

	stack, err := template.Load([]byte(readFile(t, root, "deploy/ecs/service.yaml")), template.Input{Parameters: parameters})
	check(t, err)

	image, err := task.FromBinary(t.TempDir(), "bank:1", buildtest.Program(t, "cmd/demo-bank"), "serve")
	check(t, err)
	check(t, os.Rename(buildtest.Program(t, "cmd/holdfast"), filepath.Join(image.Root, "holdfast")))
	timeline, err := os.Create(filepath.Join(b.dir, "timeline.jsonl"))
	check(t, err)
	b.Lab, err = lab.New(t.Context(), lab.Config{Stack: stack, Image: image, Logs: filepath.Join(b.dir, "logs"), Timeline: timeline, Compress: 15})
	check(t, err)

	var policy struct{ Statement template.Role }
	check(t, json.Unmarshal([]byte(b.findInGuide(t, "```json([^`]*)")), &policy))
	b.API().Authorize(func(caller netip.Addr, action string) bool {
		if vpc.Services().Contains(caller) || vpc.Outside().Contains(caller) {
			return slices.Contains(policy.Statement.Actions("ecs"), action)
		}
		return stack.Allows(action)
	})

	stopped := make(chan error)
	go func() { stopped <- b.Run(t.Context()) }()
	t.Cleanup(func() { check(t, <-stopped) })
	b.awaitTasks(t)

	b.env = append(os.Environ(), "PATH="+b.dir+"/.bin:"+os.Getenv("PATH"), "CLUSTER="+stack.Cluster, "STORE="+lab.StoreURL(),
		"ADDRESS=http://"+b.Endpoints()[0].Addr().String()+b.findInGuide(t, `ADDRESS=http://[^: ]+(\S*)`),
		"AWS_ENDPOINT_URL=http://"+vpc.API().String(), "AWS_REGION="+stack.Input.Region, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "no_proxy=*", "NO_PROXY=*")
	return b
}

func (b *bank) installTools(t *testing.T, root string) {
	aws, err := exec.LookPath("aws")
	check(t, err)

	bin := filepath.Join(b.dir, ".bin")
	check(t, os.RemoveAll(b.dir))
	check(t, os.MkdirAll(bin, 0o755))
	check(t, os.WriteFile(filepath.Join(bin, "aws"), fmt.Appendf(nil, awsWrapper, aws), 0o755))
	check(t, os.Symlink(buildtest.Program(t, b.findInGuide(t, `^go build -o \.bin/chaos \./(\S+)`)), filepath.Join(bin, "chaos")))
	check(t, os.Symlink(buildtest.Program(t, "ecslab/internal/sessionplugin"), filepath.Join(bin, "session-manager-plugin")))
	check(t, os.Symlink(filepath.Join(root, "deploy"), filepath.Join(b.dir, "deploy")))
}

// awaitTasks waits until the service has settled, and returns its running tasks.
func (b *bank) awaitTasks(t *testing.T) []lab.TaskStatus {
	waittest.Nil(t, "the service", func() error { return b.Settled(t.Context()) })
	return slices.DeleteFunc(b.Status().Tasks, func(v lab.TaskStatus) bool { return v.Status != "RUNNING" })
}

// prepareCommand returns a shell command that has no terminal and empty input, as in a CI job.
func (b *bank) prepareCommand(ctx context.Context, line string, env ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-c", "exec "+line)
	cmd.Dir, cmd.Env = b.dir, slices.Concat(b.env, env)
	return cmd
}

// event is a line of the lab's timeline.
type event struct {
	At                  time.Time
	Event, Task, Detail string
}

// findEvents returns the events of a period whose text "kind: detail" matches a pattern.
func (b *bank) findEvents(t *testing.T, from, to time.Time, pattern string) (found []event) {
	wanted := regexp.MustCompile(pattern)
	for line := range strings.Lines(readFile(t, b.dir, "timeline.jsonl")) {
		var e event
		if json.Unmarshal([]byte(line), &e) == nil && e.At.After(from) && e.At.Before(to) && wanted.MatchString(e.Event+": "+e.Detail) {
			found = append(found, e)
		}
	}
	return found
}

// awaitEvent waits for an event as selected by findEvents, and returns the first one.
func (b *bank) awaitEvent(t *testing.T, from time.Time, pattern string) event {
	waittest.Nil(t, "the timeline", func() error {
		if len(b.findEvents(t, from, time.Now(), pattern)) == 0 {
			return fmt.Errorf("no event matches %s", pattern)
		}
		return nil
	})
	return b.findEvents(t, from, time.Now(), pattern)[0]
}
