//go:build browser && linux

package dashboard_test

import (
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

// TestCostOfPage prints what it costs to open the page and to leave it open:
//
//	HOLDFAST_DASHBOARD_NODES=10 HOLDFAST_DASHBOARD_WATCH=20s go test -count=1 -tags browser -run CostOfPage -v ./httpapi/internal/dashboard
//
// All nodes are in one process, which therefore costs something without the page too.
func TestCostOfPage(t *testing.T) {
	nodes, watch := 3, 2*time.Second
	var err error
	if text := os.Getenv("HOLDFAST_DASHBOARD_NODES"); text != "" {
		if nodes, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}

	if text := os.Getenv("HOLDFAST_DASHBOARD_WATCH"); text != "" {
		if watch, err = time.ParseDuration(text); err != nil {
			t.Fatal(err)
		}
	}

	c := newCluster(t, nodes, 1000)
	c.load(t, always("ann"), always("ben"), always("cleo"), always("dan"))
	browser := browsertest.Start(t)
	first := browser.Tab(t)
	first.Open(page(c.nodes[0])) // nothing is warm
	settled(first, nodes)
	tab := browser.Tab(t)
	tab.Open("about:blank")
	first.Open("about:blank")

	used := func() (node time.Duration, chromium map[string]time.Duration) {
		t.Helper()
		var r syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
			t.Fatal(err)
		}
		chromium, err := browser.CPU()
		if err != nil {
			t.Fatal(err)
		}
		return time.Duration(r.Utime.Nano() + r.Stime.Nano()), chromium
	}
	of := func(what string) (node float64) {
		t.Helper()
		began := time.Now()
		nodeBefore, before := used()
		time.Sleep(watch)
		nodeAfter, after := used()
		took := time.Since(began)
		share := func(d time.Duration) float64 { return 100 * float64(d) / float64(took) }
		t.Logf("%s: the process of the %d nodes %.1f %% of a core; chromium's renderers %.1f %%, painting %.1f %%, the rest %.1f %%", what, nodes, share(nodeAfter-nodeBefore),
			share(after["renderer"]-before["renderer"]), share(after["gpu-process"]-before["gpu-process"]), share(after["browser"]+after["utility"]-before["browser"]-before["utility"]))
		return share(nodeAfter - nodeBefore)
	}
	without := of("without the page")
	tab.Open(page(c.nodes[0]))
	settled(tab, nodes)
	entry := func(name string) float64 {
		return browsertest.Eval[float64](tab, `performance.getEntriesByName("`+name+`")[0]?.startTime ?? 0`)
	}
	t.Logf("%d nodes, 1,000 shards: first paint after %.0f ms, all shards painted after %.0f ms", nodes, entry("first-paint"), entry("shards"))
	with := of("with the page open")
	t.Logf("the page costs the node %.1f %% of a core", with-without)
}
