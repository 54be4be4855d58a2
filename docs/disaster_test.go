//go:build system

package docs_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// drill has a service with the types that the disaster guide mentions, and a shell for its commands.
type drill struct {
	*testing.T

	dir      string
	env      []string
	entities []sharding.Entity
}

func (d *drill) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *drill) start(file string) *holdfast.Node {
	const token = "0123456789abcdef0123456789abcdef"
	store, err := open.Open(d.Context(), open.FileURL(filepath.Join(d.dir, file)), open.Config{Create: true})
	d.must(err)
	node, err := holdfast.Start(d.Context(), holdfast.Config{
		Cluster: "bank", Entities: d.entities, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond,
		HTTP:       &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(*holdfast.Node) http.Handler { return http.NotFoundHandler() }},
		Management: holdfast.Management{Tokens: []string{token}, AllowEntityCalls: true},
		Timing:     patienttest.Timing(), Shutdown: patienttest.Shutdown(), Logger: slog.New(slog.DiscardHandler),
	})
	d.must(err)
	d.Cleanup(func() { d.must(errors.Join(node.Shutdown(context.Background()), store.Close())) })
	d.env = append(d.env, "HOLDFAST_URL="+node.ManagementAddr(), "HOLDFAST_TOKEN="+token)
	return node
}

// run runs a script, which must succeed and print each text in want.
func (d *drill) run(script string, want ...string) string {
	d.Helper()
	cmd := exec.CommandContext(d.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Env = d.dir, d.env
	out, err := cmd.CombinedOutput()
	if err != nil || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(string(out), text) }) {
		d.Errorf("%s: got %v, want success and %q:\n%s", script, err, want, out)
	}
	return string(out)
}

// The commands run in the order of the page, without any replacement. TestLossOfRegion repeats the failover with
// PostgreSQL servers.
func TestDisasterGuide(t *testing.T) {
	const page = "how-to/restore-and-move-data.md"
	type request struct {
		Refund bool `json:"refund,omitempty"`
	}
	orders := persistence.NewState[int]("order")
	count, state := func(n int, _ request) (int, error) { return n + 1, nil }, func(n int) int { return n }
	persistence.Update(orders, "cancel", count, state)
	recalculate := persistence.Update(orders, "recalculate", count, state)
	payouts := workflow.New("payout", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		if err := w.Sleep(ctx, time.Millisecond); err != nil {
			return 0, err
		}
		return workflow.Signal[int]("paid").Receive(ctx, w, time.Hour)
	})
	orders.Shards, payouts.Shards = 2, 2
	closing := schedule.New("close-day", "0 0 29 2 *", "UTC", func(context.Context, sharding.Router, time.Time) error { return nil })
	d := &drill{T: t, dir: t.TempDir(), entities: []sharding.Entity{orders, payouts, closing}}
	d.must(os.Symlink(buildtest.Program(t, "cmd/holdfast"), filepath.Join(d.dir, "holdfast")))
	d.env = append(os.Environ(), "PATH="+d.dir+":"+os.Getenv("PATH"), "OLD_STORE=sqlite://old.db", "STORE_A=sqlite://old.db", "STORE_B=sqlite://b.db")
	d.env = append(d.env, "STORE=sqlite://live.db")

	node := d.start("old.db")
	change := func(id string) int {
		n, err := recalculate.Ask(t.Context(), node, id, request{})
		d.must(err)
		return n
	}
	change("4711")
	d.must(errors.Join(payouts.Start(t.Context(), node, "p-17", 0), payouts.Start(t.Context(), node, "p-18", 0)))
	waittest.Until(t, "the end of the sleep", func() bool { return strings.Contains(d.run("holdfast workflows show payout p-17"), "paid") })
	d.run("! holdfast workflows show payout p-17 | grep workflow-timeout")
	d.run("holdfast members", "Holdfast ")
	d.run("holdfast journal backup sqlite://old.db live.db; cp live.db b.db")
	d.env = append(d.env, "FROM="+time.Now().Format(time.RFC3339Nano))
	change("-lost order")
	d.env = append(d.env, "TO="+time.Now().Add(time.Hour).Format(time.RFC3339))

	blocks, _ := fences(t, "how-to/operate-a-cluster.md", "sh")
	loop := blocks[slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, "changed.txt") })]
	d.run(loop + "\n" + loop)
	if repaired, other := change("-lost order"), change("4711"); repaired != 3 || other != 2 {
		t.Errorf("after running the repair loop twice: got the counts %d and %d, want 3 and 2", repaired, other)
	}

	_, loop, _ = strings.Cut(strings.ReplaceAll(loop, "812", "813"), "> changed.txt\n")
	d.run(`printf '4711\r\n\r\n-lost order' > changed.txt` + "\n" + loop)
	if first, last := change("4711"), change("-lost order"); first != 4 || last != 5 {
		t.Errorf("with CRLF and no final newline: got the counts %d and %d, want 4 and 5", first, last)
	}

	d.must(node.Shutdown(t.Context()))

	for _, c := range slices.DeleteFunc(commands(t), func(c command) bool { return c.page != page || way(c) != "TestDisasterGuide" }) {
		switch out := d.run(c.text); {
		case strings.Contains(c.text, "journal restored sqlite"):
			d.start("live.db")
			d.run(`curl -sS --noproxy '*' -w ' %{url_effective} %{http_code}' "$HOLDFAST_URL"/{startup,alive,ready}`, "startup 200", "alive 200", "ready 503")
		case strings.Contains(c.text, "workflows cancel"):
			d.run("holdfast workflows list | grep p-17", "canceled")
		case strings.Contains(c.text, "schedules list"):
			d.env = append(d.env, "DUE="+regexp.MustCompile(`\S+T00:00:00Z`).FindString(out))
		case strings.Contains(c.text, "journal resume sqlite"):
			waittest.Until(t, "the request to restart", func() bool { return strings.Contains(d.run("holdfast status"), "still holds its work") })
		case strings.Contains(c.text, "--since") && !strings.Contains(out, "-lost order"):
			t.Errorf("%s: got %q, want the lost order", c.text, out)
		}
	}

	text, err := os.ReadFile(page)
	d.must(err)
	restore, _ := cutPage(t, string(text), "\n## Move to another store\n")
	for _, inline := range regexp.MustCompile("`(holdfast [^`]+)`").FindAllStringSubmatch(restore, -1) {
		d.run(inline[1])
	}
}
