package browsertest

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const (
	defaultWidth, defaultHeight = 1280, 800
	// lookEvery is the time between two looks at a condition.
	lookEvery = 50 * time.Millisecond
)

// Tab is a page of a [Browser], with cookies and storage of its own. Its methods
// fail the test that it was made for; none of them is for several goroutines at
// once.
type Tab struct {
	*problems

	tb   testing.TB
	ctx  context.Context //nolint:containedctx // chromedp keeps its connection in a context
	time time.Duration   // of one step

	dialogs chan struct{} // receives a value when the browser opens a dialog
}

// Tab opens a tab of 1280 by 800 pixels with light colours. It is closed with the
// test, which fails then for every problem of the page that was not allowed.
func (b *Browser) Tab(tb testing.TB) *Tab {
	tb.Helper()
	b.tabs++
	number := b.tabs
	t := &Tab{problems: newProblems(), tb: tb, time: waittest.Limit(tb), dialogs: make(chan struct{}, 1)}
	var closeTab context.CancelFunc
	t.ctx, closeTab = chromedp.NewContext(b.ctx, chromedp.WithNewBrowserContext(), chromedp.WithListener(func(event any) {
		if _, ok := event.(*page.EventJavascriptDialogOpening); ok && len(t.dialogs) == 0 {
			t.dialogs <- struct{}{}
		}
		t.onEvent(event)
	}))
	tb.Cleanup(func() {
		_, _ = Try[bool](t, "true") // what the page has said so far comes before the answer
		for _, problem := range t.Problems() {
			tb.Errorf("browsertest: tab %d: %s", number, problem)
		}
		if tb.Failed() {
			if err := t.saveScreenshot(fmt.Sprintf("failed-%s-%d", tb.Name(), number)); err != nil {
				tb.Logf("browsertest: no screenshot of tab %d: %v", number, err)
			}
		}
		closeTab()
	})
	late := time.AfterFunc(t.time, closeTab)
	_, err := chromedp.Call(t.ctx, network.Enable, network.EnableParams{}) // lives as long as the tab: no deadline
	late.Stop()
	if err != nil {
		tb.Fatalf("browsertest: no tab: %v", err)
	}
	t.View(View{})
	return t
}

// View is how a page is looked at.
type View struct {
	// Width and Height in pixels. Default to 1280 by 800.
	Width, Height int
	// Dark: the person prefers dark colours.
	Dark bool
	// Still: the person prefers no motion.
	Still bool
}

// View changes how the page is looked at, at once and for what is opened later.
func (t *Tab) View(v View) {
	t.tb.Helper()
	if v.Width == 0 {
		v.Width = defaultWidth
	}
	if v.Height == 0 {
		v.Height = defaultHeight
	}

	choose := func(name, otherwise, chosen string, ok bool) *emulation.MediaFeature {
		if ok {
			otherwise = chosen
		}
		return &emulation.MediaFeature{Name: name, Value: otherwise}
	}
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		choose("prefers-color-scheme", "light", "dark", v.Dark),
		choose("prefers-reduced-motion", "no-preference", "reduce", v.Still),
	}}
	t.do("view", chromedp.Steps(
		chromedp.EmulateViewport(int64(v.Width), int64(v.Height)),
		chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
			_, err := cdp.Call(ctx, target, emulation.SetEmulatedMedia, media)
			return err
		}),
	))
}

// Open goes to a page and waits until it has loaded.
func (t *Tab) Open(url string) {
	t.tb.Helper()
	t.do("open "+url, chromedp.Navigate(url))
}

// Reload loads the page again.
func (t *Tab) Reload() {
	t.tb.Helper()
	t.do("reload", chromedp.Reload())
}

// ReloadDespiteWarning loads the page again. It expects the page to warn about leaving, and confirms the warning.
func (t *Tab) ReloadDespiteWarning() {
	t.tb.Helper()
	Eval[bool](t, `(window.beforeReload = true, setTimeout(() => location.reload(), 100), true)`)
	select {
	case <-t.dialogs:
	case <-time.After(t.time):
		t.tb.Fatalf("browsertest: the page did not warn about leaving within %v", t.time)
	}
	t.do("confirm", chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: true})
		return err
	}))
	t.Wait(`!window.beforeReload && document.readyState === "complete"`)
}

// atRest is a JavaScript expression that waits until an element is there and does not move.
const atRest = `new Promise((done) => {
	let last = ""
	const look = () => {
		const at = JSON.stringify(document.querySelector(%q)?.getBoundingClientRect() ?? "")
		if (at !== '""' && at === last) return done(true)
		last = at
		setTimeout(look, 50)
	}
	look()
})`

// Click clicks the first element that a CSS selector finds, once it is visible and the page
// around it is complete: a click at the place where it was before is lost.
func (t *Tab) Click(selector string) {
	t.tb.Helper()
	t.do("click "+selector, chromedp.Steps(
		chromedp.Evaluate[chromedp.Void](fmt.Sprintf(atRest, selector), chromedp.EvalAwaitPromise),
		chromedp.Click(chromedp.CSS(selector), chromedp.NodeVisible),
	))
}

// ClickAround presses the mouse button on the first element that a CSS selector finds, calls during, and then
// releases the button at the same position.
func (t *Tab) ClickAround(selector string, during func()) {
	t.tb.Helper()
	t.do("wait for "+selector, chromedp.Evaluate[chromedp.Void](fmt.Sprintf(atRest, selector), chromedp.EvalAwaitPromise))
	at := Eval[[2]float64](t, fmt.Sprintf(`(r => [r.x + r.width / 2, r.y + r.height / 2])(document.querySelector(%q).getBoundingClientRect())`, selector))
	t.do("press "+selector, chromedp.MouseEvent(input.DispatchMouseEventTypeMousePressed, at[0], at[1], chromedp.ButtonLeft, chromedp.ClickCount(1)))
	during()
	t.do("release "+selector, chromedp.MouseEvent(input.DispatchMouseEventTypeMouseReleased, at[0], at[1], chromedp.ButtonLeft, chromedp.ClickCount(1)))
}

// Fill writes text into a field, in place of what is there.
func (t *Tab) Fill(selector, text string) {
	t.tb.Helper()
	t.do("fill "+selector, chromedp.Steps(
		chromedp.Focus(chromedp.CSS(selector), chromedp.NodeVisible),
		chromedp.Evaluate[chromedp.Void](`document.activeElement.select?.()`),
		chromedp.KeyEvent(kb.Delete),
		chromedp.KeyEvent(text),
	))
}

// Press presses keys, each named as in KeyboardEvent.key ("Tab", "Enter",
// "ArrowRight", "Escape", …) or a character. "Shift+Tab" holds shift.
func (t *Tab) Press(keys ...string) {
	t.tb.Helper()
	named := map[string]string{
		"Tab": kb.Tab, "Enter": kb.Enter, "Escape": kb.Escape, "Space": " ", "Backspace": kb.Backspace, "Delete": kb.Delete,
		"ArrowUp": kb.ArrowUp, "ArrowDown": kb.ArrowDown, "ArrowLeft": kb.ArrowLeft, "ArrowRight": kb.ArrowRight,
		"Home": kb.Home, "End": kb.End, "PageUp": kb.PageUp, "PageDown": kb.PageDown,
	}
	for _, key := range keys {
		if key == "Shift+Tab" {
			t.do("press "+key, chromedp.KeyEvent(kb.Tab, chromedp.KeyModifiers(chromedp.ModifierShift)))
			continue
		}
		text, ok := named[key]
		if !ok && len([]rune(key)) != 1 {
			t.tb.Fatalf("browsertest: there is no key %q: use a name of KeyboardEvent.key or one character", key)
		}
		if !ok {
			text = key
		}
		t.do("press "+key, chromedp.KeyEvent(text))
	}
}

// Text is what the first element that a CSS selector finds shows, once it is there.
func (t *Tab) Text(selector string) string {
	t.tb.Helper()
	quoted, err := json.Marshal(selector)
	if err != nil {
		t.tb.Fatal(err)
	}
	t.Wait(fmt.Sprintf("document.querySelector(%s) !== null", quoted))
	return Eval[string](t, fmt.Sprintf("document.querySelector(%s).innerText", quoted))
}

// Wait waits until a JavaScript expression is true, also across navigations.
func (t *Tab) Wait(expression string) {
	t.tb.Helper()
	deadline := time.NewTimer(t.time)
	defer deadline.Stop()
	look := time.NewTicker(lookEvery)
	defer look.Stop()

	for {
		ok, err := Try[bool](t, "Boolean(("+expression+"))")
		if ok && err == nil {
			return
		}
		select {
		case <-look.C:
		case <-deadline.C:
			shown, _ := Try[string](t, "document.body.innerText")
			t.tb.Fatalf("browsertest: not within %v: %s (%v); problems: %q; the page shows:\n%s", t.time, expression, err, t.Problems(), shown)
		}
	}
}

// Eval evaluates JavaScript, a promise to its end, and decodes the result as JSON.
func Eval[T any](t *Tab, expression string) T {
	t.tb.Helper()
	value, err := Try[T](t, expression)
	if err != nil {
		t.tb.Fatalf("browsertest: %s: %v", expression, err)
	}
	return value
}

// Try is [Eval] for expressions that may fail.
func Try[T any](t *Tab, expression string) (T, error) {
	ctx, cancel := context.WithTimeout(t.ctx, t.time)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

func (t *Tab) do(what string, action chromedp.Action[chromedp.Void]) {
	t.tb.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, t.time)
	defer cancel()
	if err := chromedp.Do(ctx, action); err != nil {
		shown, _ := Try[string](t, "document.body.innerText")
		t.tb.Fatalf("browsertest: %s: %v; problems: %q; the page shows:\n%s", what, err, t.Problems(), shown)
	}
}
