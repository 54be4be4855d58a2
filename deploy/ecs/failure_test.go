//go:build aws

package ecs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// failingUpdate replaces the aws command for a service whose new tasks do not start.
const failingUpdate = `#!/bin/sh
case $* in
*"describe-stacks --stack-name bank "*) printf 'status\t\tUPDATE_COMPLETE\noutput\tLogGroup\tbank-logs\n' ;;
*describe-stacks*) echo None ;;
*"cloudformation deploy"*) exit 255 ;;
*"filter-log-events --log-group-name bank-logs "*) for task in 1 2; do echo "bank: holdfast: start: store: HOLDFAST_ACCEPT_CHANGES=a/b:c=d"; done ;;
*) echo something ;;
esac
`

// failingCreation is an account in which the first tasks exit. Their log survives only without a rollback.
const failingCreation = `#!/bin/sh
case $* in
*"cloudformation deploy --stack-name bank "*" --disable-rollback "*) touch "$0.logs"; exit 255 ;;
*"cloudformation deploy --stack-name bank "*) exit 255 ;;
*describe-stacks*) echo None ;;
*describe-stack-resource*) echo bank-logs ;;
*"filter-log-events --log-group-name bank-logs "*) [ -f "$0.logs" ] && echo "bank: --discovery: no such method" ;;
*describe-availability-zones*) echo 3 ;;
*) echo something ;;
esac
`

// withBlue is an account with the stack blue in a default VPC. It prints the deployments.
const withBlue = `#!/bin/sh
case $* in
*"cloudformation deploy"*) echo "$*" ;;
*"describe-stacks --stack-name blue "*)
	printf 'status\t\tCREATE_COMPLETE\nparameter\tVpc\tvpc-1\noutput\tClusterName\tblue-1\noutput\tTaskGroup\tsg-1\n' ;;
*describe-stacks*) echo None ;;
*describe-vpcs*) echo 172.31.0.0/16 ;;
*) echo something ;;
esac
`

// upWith runs up with a script instead of the aws command.
func upWith(t *testing.T, aws, arguments string) (output string, err error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "aws"), []byte(aws), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "./up", strings.Fields("bank Image=bank:2 "+arguments)...)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestFailedUpdateShowsReason(t *testing.T) {
	out, err := upWith(t, failingUpdate, "")
	if err == nil || strings.Count(out, "a/b:c=d") != 1 || !strings.Contains(out, "AcceptChanges=") {
		t.Errorf("got %v, want a failure with the reason and the remedy:\n%s", err, out)
	}
}

func TestFailedCreationShowsReason(t *testing.T) {
	out, err := upWith(t, failingCreation, "")
	if err == nil || !strings.Contains(out, "no such method") || !strings.Contains(out, "cost money") {
		t.Errorf("got %v, want a failure with the program's error, and a warning about the cost:\n%s", err, out)
	}
}

func TestPeerInDefaultVPC(t *testing.T) {
	out, err := upWith(t, withBlue, "Vpc=vpc-1 Subnets=subnet-1 Peer=blue")
	for _, want := range []string{"ClientCidr=172.31.0.0/16", "PeerService=blue", "PeerCluster=blue-1", "PeerGroup=sg-1"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("got %v, want a deployment with %s:\n%s", err, want, out)
		}
	}
}

func TestChangeOfVPCIsRefused(t *testing.T) {
	out, err := upWith(t, withBlue, "Stack=blue Vpc=vpc-2 Subnets=subnet-2")
	if err == nil || !strings.Contains(out, "Vpc cannot be changed") {
		t.Errorf("got %v, want a refusal:\n%s", err, out)
	}
}

// A rejected change set leaves an empty stack, so the next deployment is still the first one.
func TestDefaultsAfterRejectedChangeSet(t *testing.T) {
	const aws = `#!/bin/sh
case $* in
*"cloudformation deploy"*) echo "$*" ;;
*"describe-stacks --stack-name shop "*) printf 'status\t\tREVIEW_IN_PROGRESS\n' ;;
*describe-stacks*) echo None ;;
*describe-vpcs*) echo 172.31.0.0/16 ;;
*) echo something ;;
esac
`
	out, err := upWith(t, aws, "Stack=shop Vpc=vpc-1 Subnets=subnet-1")
	for _, want := range []string{"ClientCidr=172.31.0.0/16", "Table=shop", "Exec=true"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("got %v, want a deployment with %s:\n%s", err, want, out)
		}
	}
}
