//go:build aws

package ecs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// restoredAccount replaces the aws command for an account in which every table exists. $STATE has the service's parameters.
const restoredAccount = `#!/bin/sh
case $* in
*"describe-stacks --stack-name bank "*) printf 'status\t\tUPDATE_COMPLETE\n'; printf 'parameter\t%s\t%s\n' Image bank:1 $BEFORE $STATE ;;
*"describe-stacks --stack-name bank-journal "*) printf 'status\t\tUPDATE_COMPLETE\nparameter\tTableName\tbank\n' ;;
*describe-stacks*) echo None ;;
*describe-services*) case $STATE in *ScaledTo*) echo "${STATE##* }" ;; *) echo 3 ;; esac ;;
*TableName=restored*) exit 255 ;;
*"deploy --stack-name bank "*) echo deployed $(printf '%s\n' "$@" | grep = | sort) ;;
*) echo something ;;
esac
`

func TestSwitchToRestoredTable(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "aws"), []byte(restoredAccount), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ state, args, want string }{
		{"Table bank DesiredCount 0", "Table=restored", "point-in-time.*deployed AutomaticRollback=false Table=restored"},
		{"Table bank DesiredCount 0", "Table=restored DesiredCount=3", "false DesiredCount=0 Table=restored.*false DesiredCount=3 Table=restored"},
		{"Table bank DesiredCount 0", "Store=postgres://restored", "disable the automatic rollback.*deployed AutomaticRollback=false Store="},
		{"Table bank DesiredCount 0", "Store=postgres://same AutomaticRollback=true", "deployed AutomaticRollback=true Store="},
		{"Table bank DesiredCount 3 ScaledTo 0", "Table=restored", "false DesiredCount=0 Table=restored.*false DesiredCount=3 Table=restored"},
		{"Table bank DesiredCount 3", "Table=restored", "a running service cannot switch"},
		{"Table restored DesiredCount 0 AutomaticRollback false", "DesiredCount=3", "deployed DesiredCount=3 Table=restored"},
		{"Table restored DesiredCount 3 AutomaticRollback false", "Image=bank:2", "deployed AutomaticRollback=true Image=bank:2 Table=restored"},
		{"Table bank DesiredCount 3", "Image=bank:2", "deployed Image=bank:2 Table=bank"},
	} {
		cmd := exec.CommandContext(t.Context(), "./up", strings.Fields("bank "+c.args)...)
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "STATE="+c.state)
		if out, err := cmd.CombinedOutput(); !regexp.MustCompile("(?s)" + c.want).Match(out) {
			t.Errorf("%s with %s: got %v, want %q:\n%s", c.args, c.state, err, c.want, out)
		}
	}
}
