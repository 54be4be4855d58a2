package browsertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/chromedp/chromedp"
)

// Screenshots is the folder of screenshots below the root of the module.
const Screenshots = ".screenshots"

// Screenshot keeps a picture of the whole page as .screenshots/<name>.png at the
// root of the module. Letters, digits and '-' make a name; others become '-'. What
// axe-core finds wrong with the page fails the test.
func (t *Tab) Screenshot(name string) {
	t.tb.Helper()
	t.ScreenshotThirdParty(name)
	t.checkAccessibility(name)
}

// ScreenshotWindow is like Screenshot, but keeps only what the window shows, and appends its width to the name.
func (t *Tab) ScreenshotWindow(name string) {
	t.tb.Helper()
	name = fmt.Sprint(name, "-", Eval[int](t, "innerWidth"))
	if err := t.capture(name, chromedp.CaptureScreenshot()); err != nil {
		t.tb.Fatalf("browsertest: screenshot %s: %v", name, err)
	}
	t.checkAccessibility(name)
}

// ScreenshotThirdParty is like Screenshot for a page that another project maintains. It does not run axe-core.
func (t *Tab) ScreenshotThirdParty(name string) {
	t.tb.Helper()
	if err := t.saveScreenshot(name); err != nil {
		t.tb.Fatalf("browsertest: screenshot %s: %v", name, err)
	}
}

func (t *Tab) saveScreenshot(name string) error {
	const quality = 100 // a PNG
	ctx, cancel := context.WithTimeout(t.ctx, t.time)
	defer cancel()
	// What sticks to the window's edge would be in the middle of the picture.
	if err := chromedp.Do(ctx, chromedp.Evaluate[chromedp.Void](`scrollTo(0, 0)`)); err != nil {
		return err
	}
	return t.capture(name, chromedp.FullScreenshot(quality))
}

func (t *Tab) capture(name string, take chromedp.Action[[]byte]) error {
	ctx, cancel := context.WithTimeout(t.ctx, t.time)
	defer cancel()
	picture, err := chromedp.Run(ctx, take)
	if err != nil {
		return err
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}

	dir := filepath.Join(root, Screenshots)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	name = strings.Trim(regexp.MustCompile(`[^A-Za-z0-9]+`).ReplaceAllString(name, "-"), "-")
	return os.WriteFile(filepath.Join(dir, name+".png"), picture, 0o644)
}

// moduleRoot is the folder with go.mod at or above the working directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		above := filepath.Dir(dir)
		if above == dir {
			return "", errors.New("there is no go.mod at or above the working directory")
		}
		dir = above
	}
}
