package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

const release1 = "../../internal/dev/compat/testdata/release1/"

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// checkReading runs each command that reads a store, and checks that contents returns the same afterwards. Unless the
// store is empty, it must have the bank of release 1.
func checkReading(t *testing.T, store string, empty bool, contents func() string) {
	t.Helper()
	commands := map[string]string{
		"journal verify STORE":                                                        "no problem was found",
		"journal inspect STORE":                                                       "posted",
		"journal inspect STORE --since 2020-01-01":                                    "account tenant-a/alice",
		"journal inspect STORE --until 2020-01-01 --type account":                     "No entities found",
		"journal inspect STORE --type account --id tenant-a/alice":                    "recorded at",
		"journal inspect STORE --type account --id tenant-a/alice --until 2100-01-01": "posted",
		"journal retention STORE":                                                     "no period is recorded",
		"journal export STORE --force":                                                "exported",
		"journal copy STORE sqlite://DIR/copy.db --force":                             "copied",
	}
	if strings.HasPrefix(store, "sqlite:") {
		commands["journal backup STORE DIR/backup.db"] = "contains every write"
	}

	if empty { // these commands write, but must not create a journal
		for _, name := range []string{"restored", "resume", "unmove", "acknowledge-loss", "rename-cluster a b"} {
			commands["journal "+name+" STORE"] = ""
		}
	}

	before, places := contents(), strings.NewReplacer("STORE", store, "DIR", t.TempDir())
	for command, want := range commands {
		args := strings.Fields(command)
		for i := range args {
			args[i] = places.Replace(args[i]) // a path may contain spaces
		}
		code, out, errOut := play(args...)
		got := strings.Join(strings.Fields(out+errOut), " ")
		if !empty && (code != 0 || !strings.Contains(got, want)) {
			t.Errorf("%s: got exit code %d and %.500q, want %q", command, code, got, want)
		}
		if empty && command == "journal verify STORE" && (code == 0 || !strings.Contains(got, "no journal")) {
			t.Errorf("%s: got exit code %d and %q, want an error for an empty store", command, code, got)
		}
		if contents() != before {
			t.Fatalf("%s has changed the store", command)
		}
	}
}

func TestReadingLeavesSQLiteUnchanged(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	old, err := os.ReadFile(release1 + "bank/bank.sqlite")
	mustSucceed(t, err)
	for name, data := range slowtest.Sorted(map[string][]byte{"empty": nil, "release 1": old, "layout 1": old}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			path := filepath.Join(t.TempDir(), "bank.db")
			mustSucceed(t, os.WriteFile(path, data, 0o600))
			if name == "layout 1" {
				damage(t, path, "ALTER TABLE events DROP COLUMN slice; UPDATE meta SET value='1' WHERE key='schema'")
			}

			checkReading(t, "sqlite://"+path, data == nil, func() string {
				files, listErr := filepath.Glob(path + "*")
				text, err := os.ReadFile(path)
				mustSucceed(t, listErr, err)
				return fmt.Sprint(files) + string(text)
			})
			if name == "layout 1" { // a command that writes migrates the file in place
				t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
				if code, _, got := play("journal", "resume", "sqlite://"+path); code != 0 {
					t.Errorf("without a temporary directory: got exit code %d and %q", code, got)
				}
			}
		})
	}
}
