//go:build linux && chaostest

package services

import "testing"

func newPlantedProject(t *testing.T) *project {
	return newProject(t, readFile(t, "testdata/planted.http"), "cmd/chaos", "internal/dev/chaos/internal/services/testdata/planted")
}

// Each mistake must be found in five of five runs with the default faults, and for the right reason.
func TestPlantedMistakes(t *testing.T) {
	t.Parallel()
	p := newPlantedProject(t)

	for _, c := range []struct {
		name     string
		isUpdate bool
		want     string
	}{
		{"seeded-keys", false, `expected: [^\n]*"balance":100.*actual: +200 {"balance":[2-9]00}`},
		{"closed-dependency", false, `fault \d of 4: roll.*request: +line \d.*file already closed`},
		{"cleanup-panic", false, `fault 1 of 4.*panic: close of nil channel`},
		{"emptied-view", false, `GET /statements/.*actual: +200 {"balance":0}`},
		{"shared-file", false, `(workflow-step-failing|PUT /receipts/.*actual: +202)`},
		{"renamed-method", true, `(update|rollback).*POST /accounts/\w+/deposits`},
		{"unguarded-step", true, `blocked`},
	} {
		p.runCommand(t, "ln -s planted "+c.name)
		programs := "-- ./" + c.name
		if c.isUpdate {
			programs = "--update ./" + c.name + " -- ./planted"
		}

		repeatInParallel(t, c.name, 5, func(t *testing.T) {
			p.checkVerdict(t, "chaos test chaos.http --rate 10 "+programs, 1, `VIOLATION.*`+c.want+`.*log: +\S+node-\d+\.log`)
		})
	}
}

// Each mistake must be found in three of three runs with the guide's files and the default flags.
func TestPlantedDataMistakes(t *testing.T) {
	t.Parallel()
	p := newPlantedProject(t)
	p.writeFile(t, "chaos.http", readBlock(t, guide, "http"))
	p.writeFile(t, "shared.http", readSharedFile(t))

	for _, c := range []struct{ name, args, want string }{
		{"misread-events", "chaos.http --update ./misread-events -- ./planted", `expected: [^\n]*"balance":100.*actual: +200 {"balance":0}`},
		{"lost-update", "shared.http -- ./lost-update", `correct total: comparing the totals`},
		{"stale-cache", "shared.http -- ./stale-cache", `correct total`},
	} {
		p.runCommand(t, "ln -s planted "+c.name)
		repeatInParallel(t, c.name, 3, func(t *testing.T) {
			p.checkVerdict(t, "chaos test "+c.args, 1, `VIOLATION.*`+c.want+`.*session: .*POST.*problems: .*log: +\S+node-\d+\.log`)
		})
	}
}
