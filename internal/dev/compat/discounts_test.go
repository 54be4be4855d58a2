//go:build compat

package compat

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// anotherBuild returns a copy of a program that has the given file name, and counts as another executable.
func anotherBuild(t *testing.T, program, name string) string {
	t.Helper()
	content, err := os.ReadFile(program)
	path := filepath.Join(t.TempDir(), name)
	if err == nil {
		err = os.WriteFile(path, append(content, name...), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// postForNumber sends a request to any node, and returns the number in its response.
func (f *fleet) postForNumber(ctx context.Context, path, body string) (int, error) {
	n := f.pick(ctx, func(*process) bool { return true })
	if n == nil {
		return 0, ctx.Err()
	}
	defer n.RUnlock()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.service()+path, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := f.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("POST %s: %s: %s", path, resp.Status, text)
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

// After an upgrade from the latest release, an update adds a field to an event. It is rolled back, followed by a hotfix, and
// deployed again. No row of the view and no effect may lack the field, even if a node of the latest release has stored it.
func TestNewFieldInRollbackAndHotfix(t *testing.T) {
	before, now := serviceOf(t, latest(t).checkout(t), "discounts"), buildtest.Program(t, "internal/dev/compat/discounts")
	store := database(t, "discounts")
	psql(t, store, "-c", "CREATE TABLE charge (id TEXT PRIMARY KEY, total BIGINT)")
	db, err := postgres.OpenView(postgres.Config{URL: store})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // it was only read

	f := newFleet(t, "--store="+store)
	f.own = serveFlags
	f.start(before)
	f.start(before)

	// want has the total that each order's owner has acknowledged.
	want, discounted := map[string]int{}, 0
	place := func() {
		for range 2 * journal.Slices {
			id := fmt.Sprint("order-", len(want))
			if want[id], err = f.postForNumber(t.Context(), "/orders/"+id, "{}"); err != nil {
				t.Fatal(err)
			}
			if want[id] < 100 {
				discounted++
			}
		}
	}

	// count returns the number of rows in a table, and fails the test if one is wrong.
	count := func(table, when string) (n int) {
		rows, err := db.QueryContext(t.Context(), "SELECT id, total FROM "+table)
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close() //nolint:errcheck // it was only read
		for ; rows.Next(); n++ {
			var id string
			var total int
			if err := rows.Scan(&id, &total); err != nil || total != want[id] {
				t.Fatalf("%s: got the %s %d for %s (%v), want %d", when, table, total, id, err, want[id])
			}
		}
		return n
	}

	replace := func(when string, programs ...string) {
		for _, program := range programs {
			f.start(program)
			f.stopFirst(when)
			place()
			t.Logf("%s: %d orders, %d invoices, %d charges", when, len(want), count("invoice", when), count("charge", when))
		}
	}

	place()
	replace("upgrade", now, now)
	replace("update", anotherBuild(t, before, "faulty"), anotherBuild(t, now, "faulty"))
	replace("rollback", now, now)
	hotfix, fixed := anotherBuild(t, now, "hotfix"), anotherBuild(t, now, "fixed")
	replace("hotfix", hotfix, hotfix)
	if charged := count("charge", "hotfix"); discounted == 0 || charged > len(want)-discounted {
		t.Fatalf("got %d charges for %d orders, want that the %d discounted ones wait", charged, len(want), discounted)
	}

	replace("second update", fixed, fixed)
	waittest.Until(t, "all invoices and charges", func() bool {
		return count("invoice", "at the end") == len(want) && count("charge", "at the end") == len(want)
	})
}
