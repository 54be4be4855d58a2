//go:build aws

package ecs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// on runs a command from the root of the module, with the environment's endpoint.
func on(t *testing.T, name string, args ...string) (string, error) {
	t.Helper()
	if !strings.HasPrefix(os.Getenv("AWS_ENDPOINT_URL"), "http://127.0.0.1:") {
		t.Fatal("AWS_ENDPOINT_URL must be that of an emulator on this machine: run '.ci/run aws'")
	}
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = "../.."
	out, err := cmd.CombinedOutput()
	t.Logf("$ %s %s\n%s", name, strings.Join(args, " "), out)
	return string(out), err
}

// stacks are those that there are.
func stacks(t *testing.T) []string {
	t.Helper()
	names := ask(t, "cloudformation", "describe-stacks", "--query", "Stacks[].StackName")
	slices.Sort(names)
	return names
}

// A dry run prints the cost and creates no resources.
func TestDryRunOnlyReportsCost(t *testing.T) {
	for program, cost := range map[string]string{"bank": "about $186 a month", "chat": "about $46 a month"} {
		out, err := on(t, "deploy/ecs/up", program, "--dry-run")
		if err != nil || !strings.Contains(out, cost) || strings.Count(out, "\ncreate ") != 5 || !strings.Contains(out, "\nskip    image "+program) {
			t.Errorf("%s: got %v, want the account's role, 3 stacks and the repository for %q, and no image for an emulator", program, err, cost)
		}
	}
	if got := stacks(t); len(got) > 0 {
		t.Errorf("got %v made", got)
	}
	if got := ask(t, "iam", "list-roles", "--query", "Roles[].RoleName"); len(got) > 0 {
		t.Errorf("got the roles %v made", got)
	}
}

// ask returns the words that an aws command answers.
func ask(t *testing.T, args ...string) []string {
	t.Helper()
	out, err := on(t, "aws", append(args, "--output", "text")...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(out)
}

// An emulator of AWS names the registry of a real account, to which nothing may go.
func TestWithAnEmulatorNoImageGoesToARegistry(t *testing.T) {
	dir := t.TempDir()
	asked := filepath.Join(dir, "asked")
	for _, engine := range []string{"docker", "podman", "buildah"} {
		if err := os.WriteFile(filepath.Join(dir, engine), []byte("#!/bin/sh\necho \"$0 $*\" >>"+asked+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	out, err := on(t, "env", "PATH="+dir+":"+os.Getenv("PATH"), "deploy/ecs/up", "bank", "Stack=emulated")
	if err != nil || !strings.Contains(out, "\nskip    image emulated:") {
		t.Errorf("got %v, want the image left out", err)
	}
	if text, err := os.ReadFile(asked); err == nil {
		t.Errorf("the container engine was asked for %s", text)
	}
	if _, err := on(t, "deploy/ecs/down", "bank", "Stack=emulated", "--delete-table=emulated"); err != nil {
		t.Error(err)
	}
}

// The image is not built here, which the step deploy does.
func TestDeployAndRemoveFromScratch(t *testing.T) {
	for program, address := range map[string]string{"bank": "address      http://bank-", "chat": "address      http://chat-"} {
		t.Run(program, func(t *testing.T) {
			image := "123456789012.dkr.ecr.eu-west-1.amazonaws.com/" + program + ":1"
			out, err := on(t, "deploy/ecs/up", program, "Image="+image)
			if err != nil || strings.Count(out, "\ncreate ") < 3 || !strings.Contains(out, address) {
				t.Fatalf("got %v, want three stacks made, and the address", err)
			}

			journal, all := []string{program + "-journal"}, []string{program, program + "-journal", program + "-network"}
			if got := stacks(t); !slices.Equal(got, all) {
				t.Errorf("got %v, want %v", got, all)
			}
			if tasks, balancer := given(t, program, "Subnets"), given(t, program, "BalancerSubnets"); program == "bank" && tasks == balancer {
				t.Errorf("got tasks and load balancer in %s, want subnets of their own", tasks)
			}

			ask(t, "ssm", "put-parameter", "--name", program+"-new-cluster-enabled", "--value", "false", "--overwrite")
			out, err = on(t, "deploy/ecs/up", program, "DesiredCount=4")
			before, _, scaled := strings.Cut(out, "stack "+program+": 4 tasks")
			if err != nil || strings.Contains(out, "\ncreate ") || !scaled {
				t.Fatalf("scaled: got %v, want what is there changed", err)
			}
			if !strings.Contains(before, "\nallow   new clusters again") {
				t.Error("scaled: want new clusters allowed before tasks start")
			}
			if got := given(t, program, "Image") + " " + given(t, program, "DesiredCount"); got != image+" 4" {
				t.Errorf("scaled: got %s, want the same image, which leaves the tasks alone, and 4", got)
			}

			if out, err := on(t, "deploy/ecs/down", program, "--delete-table=other"); err == nil || !strings.Contains(out, "nothing was deleted") {
				t.Errorf("another table named: got %v, want nothing done", err)
			}
			if _, err := on(t, "deploy/ecs/down", program); err != nil {
				t.Fatal(err)
			}
			if got := stacks(t); !slices.Equal(got, journal) {
				t.Errorf("got %v left, want the journal", got)
			}
			if _, err := on(t, "deploy/ecs/down", program, "--delete-table="+program); err != nil {
				t.Fatal(err)
			}
			if got := stacks(t); len(got) > 0 {
				t.Errorf("got %v left, want nothing", got)
			}
			if got := ask(t, "dynamodb", "list-tables", "--query", "TableNames"); len(got) > 0 {
				t.Errorf("got the tables %v, want none", got)
			}
		})
	}
}

// Running tasks could not use the table if its key changed before their role.
func TestNewTableKeyIsGrantedFirst(t *testing.T) {
	const first, second = "arn:aws:kms:eu-west-1:123456789012:key/1", "arn:aws:kms:eu-west-1:123456789012:key/2"
	if _, err := on(t, "deploy/ecs/up", "bank", "Stack=keyed", "Image=123456789012.dkr.ecr.eu-west-1.amazonaws.com/bank:1", "TableKey="+first); err != nil {
		t.Fatal(err)
	}
	out, err := on(t, "deploy/ecs/up", "bank", "Stack=keyed", "TableKey="+second)
	if before, _, _ := strings.Cut(out, "stack keyed-journal:"); err != nil || !strings.Contains(before, "stack keyed: permission to use the new key") {
		t.Errorf("got %v, want the permission granted before the table changes", err)
	}
	if got := given(t, "keyed", "TableKey") + " " + given(t, "keyed", "SecondTableKey"); got != second+" "+first {
		t.Errorf("got the keys %s, want the new one and the previous one", got)
	}
	if _, err := on(t, "deploy/ecs/down", "bank", "Stack=keyed", "--delete-table=keyed"); err != nil {
		t.Error(err)
	}
}

func TestPublicListener(t *testing.T) {
	const image, certificate = "Image=123456789012.dkr.ecr.eu-west-1.amazonaws.com/bank:1", "Certificate=arn:aws:acm:eu-west-1:123456789012:certificate/1"
	out, err := on(t, "deploy/ecs/up", "bank", "Stack=public", image, "Scheme=internet-facing")
	if err == nil || !strings.Contains(out, "requires Certificate") || len(stacks(t)) > 0 {
		t.Errorf("without a certificate: got %v, want an error before any stack is created", err)
	}
	if out, err := on(t, "deploy/ecs/up", "bank", "Stack=public", image, "Scheme=internet-facing", certificate, "--dry-run"); err != nil || !strings.Contains(out, "3 public addresses") {
		t.Errorf("got %v, want a plan with a public load balancer", err)
	}
	if _, err := on(t, "deploy/ecs/up", "bank", "Stack=public", image); err != nil {
		t.Fatal(err)
	}
	if out, err := on(t, "deploy/ecs/up", "bank", "Stack=public", "Scheme=internet-facing", certificate); err == nil || !strings.Contains(out, "Scheme cannot be changed") {
		t.Errorf("existing service: got %v, want the change rejected", err)
	}
	if _, err := on(t, "deploy/ecs/down", "bank", "Stack=public", "--delete-table=public"); err != nil {
		t.Error(err)
	}
}

// given is what a stack was told.
func given(t *testing.T, stack, parameter string) string {
	t.Helper()
	return strings.Join(ask(t, "cloudformation", "describe-stacks", "--stack-name", stack,
		"--query", "Stacks[0].Parameters[?ParameterKey=='"+parameter+"'].ParameterValue"), " ")
}

func TestMistypedArgumentsAreReported(t *testing.T) {
	for want, args := range map[string][]string{
		"there is no parameter DesiredCont":              {"up", "bank", "DesiredCont=3"},
		"'dry-run' is neither --dry-run nor NAME=VALUE":  {"up", "bank", "dry-run"},
		"Vpc requires Subnets":                           {"up", "bank", "Vpc=vpc-1"},
		"deploy/ecs/up bank --dry-run":                   {"up", "bnak"},
		"'--force' is neither --dry-run, --delete-table": {"down", "bank", "--force"},
	} {
		if out, err := on(t, "deploy/ecs/"+args[0], args[1:]...); err == nil || !strings.Contains(out, want) {
			t.Errorf("%v: got %v, want %q", args, err, want)
		}
	}
}
