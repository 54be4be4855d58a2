package browsertest

import "fmt"

// Windows returns the windows of a phone, of half a screen and of a laptop.
func Windows() []View {
	return []View{{Width: 390, Height: 720, Still: true}, {Width: 900, Height: 720, Still: true}, {Width: 1280, Height: 800, Still: true}}
}

// inWindow is a JavaScript expression that is true if a matching element is entirely inside the window.
// It looks at both ends of the element, because a scrolling parent may clip it, and another element may cover it.
const inWindow = `[...document.querySelectorAll(%q)].some((el) => {
	const inside = (r) => r.top >= -1 && r.bottom <= innerHeight + 1 &&
		[r.left + 2, r.right - 2].every((x) => el.contains(document.elementFromPoint(x, r.top + r.height / 2)))
	const boxes = [...el.getClientRects()] // one for each line of an inline element
	return el.textContent.includes(%q) && boxes.length > 0 && boxes.every(inside)
})`

// Shows reports whether a user can see, without scrolling, an element that matches a CSS selector and contains text.
func (t *Tab) Shows(selector, text string) bool {
	t.tb.Helper()
	return Eval[bool](t, fmt.Sprintf(inWindow, selector, text))
}

// See waits until [Tab.Shows] is true. It fails the test if the page then scrolls sideways.
func (t *Tab) See(selector, text string) {
	t.tb.Helper()
	t.Wait(fmt.Sprintf(inWindow, selector, text))
	if excess := Eval[int](t, `document.documentElement.scrollWidth - innerWidth`); excess > 0 {
		t.tb.Errorf("browsertest: the page is %d pixels wider than its window", excess)
	}
}
