//go:build unix

package features

import (
	"path/filepath"
	"strings"
	"time"
)

// toolFeatures are the commands that read a whole store. The size is the number of accounts.
func toolFeatures() []feature {
	all := []feature{
		{"journal backup, SQLite", 1000, func(w *world, n int) {
			w.measureTool("journal backup %s %s", w.accounts(onSQLite, n), filepath.Join(w.TempDir(), "backup"))
		}},
		{"check-store", 1000, func(w *world, n int) {
			store := w.accounts(onPostgres, n)
			w.measure(func() { w.runProgram("check-store", "--store", store) })
		}},
		{"start a node", 1000, func(w *world, n int) {
			w.store = w.accounts(onPostgres, n)
			w.measure(func() {
				w.host(newBank())
				w.stopCluster()
			})
		}},
		{"entity list --all", 1000, func(w *world, n int) { listEntities(w, n, "--all") }},
		{"entity list --since", 1000, func(w *world, n int) { listEntities(w, n, "--since=1h") }},
	}

	for _, store := range []struct {
		kind  string
		usual int
	}{{onPostgres, 1000}, {onSQLite, 1000}, {onDynamoDB, 40}} {
		add := func(name string, use func(w *world, from string)) {
			onAccounts := func(w *world, n int) { use(w, w.accounts(store.kind, n)) }
			all = append(all, feature{"journal " + name + ", " + store.kind, store.usual, onAccounts})
		}
		add("verify", func(w *world, from string) { w.measureTool("journal verify %s", from) })
		add("inspect", func(w *world, from string) { w.measureTool("journal inspect %s", from) })
		add("inspect --since", func(w *world, from string) { // the worst case: all accounts have changed shortly before
			w.measureTool("journal inspect %s --since %s", from, time.Now().UTC().Format(time.RFC3339Nano))
		})
		add("export", func(w *world, from string) { export(w, from) })
		add("import", func(w *world, from string) {
			w.measureTool("journal import %s %s", export(w, from), w.emptyStore(store.kind))
		})
		add("copy", func(w *world, from string) { w.measureTool("journal copy %s %s", from, w.emptyStore(store.kind)) })
	}
	return all
}

func export(w *world, from string) (file string) {
	file = filepath.Join(w.TempDir(), "export.jsonl")
	w.measureTool("journal export %s --out %s", from, file)
	return file
}

func listEntities(w *world, n int, option string) {
	w.store = w.accounts(onPostgres, n)
	w.host(newBank())
	if lines := strings.Count(w.measureTool("entity list account %s", option), "\n"); lines < n {
		w.Errorf("got %d lines, want %d accounts", lines, n)
	}
}
