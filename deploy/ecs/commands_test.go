//go:build aws

// Package ecs_test tries the way to AWS that the pages describe: the commands by the
// aws command line itself, the scripts against an emulator.
package ecs_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// documented are the lines of shell with an aws command in pages and templates, by
// where they are.
func documented(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	root := os.DirFS("../..")
	take := func(name string, lines []string) {
		for i := 0; i < len(lines); i++ {
			where, line := fmt.Sprintf("%s:%d", name, i+1), strings.TrimSpace(lines[i])
			for strings.HasSuffix(line, `\`) && i+1 < len(lines) {
				i++
				line = strings.TrimSuffix(line, `\`) + strings.TrimSpace(lines[i])
			}
			if strings.HasPrefix(line, "aws ") {
				all[where] = line
			}
		}
	}
	for _, dir := range []string{"docs", "deploy"} {
		err := fs.WalkDir(root, dir, func(name string, d fs.DirEntry, err error) error {
			ext := filepath.Ext(name)
			if err != nil || d.IsDir() || (ext != ".md" && ext != ".yaml") {
				return err
			}
			text, err := fs.ReadFile(root, name)
			lines := strings.Split(string(text), "\n")
			fenced := false
			for i, line := range lines {
				comment, ok := strings.CutPrefix(line, "#")
				switch {
				case ext == ".yaml" && ok:
					lines[i] = comment
				case ext == ".yaml":
					lines[i] = ""
				case strings.HasPrefix(strings.TrimSpace(line), "```"):
					fenced = !fenced
				case !fenced && !strings.HasPrefix(line, "    "):
					lines[i] = ""
				}
			}
			take(name, lines)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// shim stands in for the aws command: it runs the real one, which takes the command
// and then finds nobody at the endpoint, and answers what a service that runs would.
const shim = `#!/bin/sh
said=$("$REAL_AWS" "$@" 2>&1)
case $said in
*"Could not connect to the endpoint"*) echo "aws $*" >>"$TAKEN" ;;
*) echo "aws $*: $said" >>"$REFUSED" ;;
esac
case $* in
*describe-stacks*) printf 'output\tClusterName\tbank-Cluster-1\noutput\tLogGroup\tbank-Logs-1\n' ;;
*describe-services*) echo True ;;
*) echo something ;;
esac
`

// tried runs a line of shell with the shim, and returns what the aws command took and
// what is wrong.
func tried(t *testing.T, line string) (taken, wrong string) {
	t.Helper()
	installed, err := exec.LookPath("aws")
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	for name, text := range map[string]string{"aws": shim, "session-manager-plugin": "#!/bin/sh\n", "taken": "", "refused": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.CommandContext(t.Context(), "bash", "-c", line)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "REAL_AWS="+installed, "TAKEN="+dir+"/taken", "REFUSED="+dir+"/refused",
		"AWS_ENDPOINT_URL=http://127.0.0.1:1", "AWS_MAX_ATTEMPTS=1", "AWS_EC2_METADATA_DISABLED=true", "TABLE=bank",
		"AWS_REGION=eu-west-1", "AWS_DEFAULT_REGION=eu-west-1", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test")
	out, failed := cmd.CombinedOutput()
	if failed != nil {
		wrong = fmt.Sprintf("%v: %s", failed, out)
	}

	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	return read("taken"), wrong + read("refused")
}

func TestEveryAWSCommandOfThePagesIsOne(t *testing.T) {
	if _, wrong := tried(t, "aws ecs wait services-stabel --cluster a --services b"); !strings.Contains(wrong, "services-stabel") {
		t.Fatalf("a command with a typing error: got %q, want it refused", wrong)
	}
	commands := documented(t)
	if len(commands) < 12 {
		t.Errorf("got %d commands, want all: %v", len(commands), commands)
	}

	for where, line := range commands {
		t.Run(where, func(t *testing.T) {
			line, _, _ = strings.Cut(line+" ", " | ")
			line = regexp.MustCompile(`<(\w+)>`).ReplaceAllString(line, "$1")
			if _, wrong := tried(t, line); wrong != "" {
				t.Errorf("%s\n%s", line, wrong)
			}
		})
	}
}

func TestLookingInsideOpensASessionWithATask(t *testing.T) {
	for look, want := range map[string]string{
		"bank": "aws ssm start-session --target ecs:bank-Cluster-1_something_something --document-name AWS-StartPortForwardingSession " +
			"--parameters portNumber=9002,localPortNumber=9002\n",
		"bank why account/17": "aws ecs execute-command --cluster bank-Cluster-1 --task something --container bank --interactive --command /holdfast why account/17\n",
	} {
		if taken, wrong := tried(t, "deploy/ecs/look "+look); wrong != "" || !strings.HasSuffix(taken, want) {
			t.Errorf("look %s: got %s%s, want %s at the end", look, taken, wrong, want)
		}
	}
	if taken, wrong := tried(t, "deploy/ecs/look bank logs 60"); wrong != "" || !strings.Contains(taken, "\naws logs filter-log-events --log-group-name bank-Logs-1 --start-time ") {
		t.Errorf("look bank logs: got %s%s, want the log group asked", taken, wrong)
	}
}
