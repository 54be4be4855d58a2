package browsertest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// Browser is a running Chromium.
type Browser struct {
	ctx  context.Context //nolint:containedctx // chromedp keeps its connection in a context
	tabs int
}

// Start starts Chromium, which ends with the test. CHROME_PATH names the
// program; without it chromium, chromium-browser or google-chrome is looked for
// on PATH. The test fails when there is none.
func Start(tb testing.TB) *Browser {
	tb.Helper()
	program, err := findChromium(os.Getenv, exec.LookPath)
	if err != nil {
		tb.Fatal(err)
	}

	stepTime := waittest.Limit(tb)
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program),
		chromedp.NoSandbox, // tests run as root, and in containers
		chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-domain-reliability", true),
		chromedp.Flag("no-pings", true),
		chromedp.Flag("no-proxy-server", true), // what tests open is on this machine
		chromedp.Flag("host-resolver-rules", "MAP "+plainHost+" 127.0.0.1"),
		chromedp.WSURLReadTimeout(stepTime),
		chromedp.WindowSize(defaultWidth, defaultHeight),
	)
	allocator, end := chromedp.NewExecAllocator(context.WithoutCancel(tb.Context()), options...)
	ctx, cancel := chromedp.NewContext(allocator, chromedp.WithErrorf(func(string, ...any) {}))
	tb.Cleanup(func() {
		closing, stop := context.WithTimeout(ctx, stepTime)
		defer stop()
		if err := chromedp.Cancel(closing); err != nil { // waits for the process, and removes its folder
			tb.Logf("browsertest: chromium did not end by itself: %v", err)
		}
		cancel()
		end()
	})
	// The browser lives as long as the context of the first step, which must have no deadline.
	late := time.AfterFunc(stepTime, cancel)
	err = chromedp.Do(ctx)
	if !late.Stop() && err == nil {
		err = context.DeadlineExceeded
	}
	if err != nil {
		tb.Fatalf("browsertest: %s does not start: %v", program, err)
	}
	return &Browser{ctx: ctx}
}

// findChromium returns the path of Chromium.
func findChromium(env func(string) string, look func(string) (string, error)) (string, error) {
	const remedy = "install Debian's package chromium ('.ci/run browser' does), or set CHROME_PATH to the program"
	if name := env("CHROME_PATH"); name != "" {
		path, err := look(name)
		if err != nil {
			return "", fmt.Errorf("browsertest: CHROME_PATH is %q: %w: %s", name, err, remedy)
		}
		return path, nil
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := look(name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("browsertest: chromium is missing: %s", remedy)
}

// Process is the id of Chromium's first process; the others descend from it.
func (b *Browser) Process() int { return chromedp.FromContext(b.ctx).Browser.Process().Pid }
