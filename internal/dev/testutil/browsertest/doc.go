// Package browsertest tests web pages in headless Chromium.
//
//	func TestLobbyShowsMembers(t *testing.T) { // in a file with //go:build browser
//		browser := browsertest.Start(t)
//		anna, ben := browser.Tab(t), browser.Tab(t)
//		anna.Open(url)
//		anna.Fill("#name", "Anna")
//		anna.Click("button[type=submit]")
//		ben.Open(url)
//		ben.See("#who", "Anna")
//		ben.Screenshot("lobby")
//	}
//
// Tests that use it have the build tag "browser", so that "go test ./..." requires only Go. "make
// browser" runs them, and ".ci/run browser" installs Chromium first. A missing browser fails the test.
//
// Check the result of an action with [Tab.See], in each of the [Windows] and on a page that is full of
// content, because an element can exist without being visible. Use [StartProxy] to open a page as users
// of a deployed service do.
//
// # Guarantees
//
//  1. Page errors fail the tab's test when it finishes. They include console errors, uncaught
//     exceptions and rejections, content security policy violations, failed requests, and statuses of
//     400 or above (TestPageErrorsAreFound). Declare expected errors with [Tab.Allow].
//  2. Each tab has its own cookies and storage (TestTabsShareNothing).
//  3. A step that takes longer than waittest.Limit fails the test and reports the page's content
//     (TestTimeoutReportsPageContent).
//  4. Taking a screenshot also checks the page with axe-core, in its current state and size
//     (TestAccessibilityProblemsAreFound).
//  5. The browser, its tabs and its profile directory are removed when the test finishes.
//
// Screenshots are saved to .screenshots/ in the module root, which git ignores. If a test fails, each
// of its tabs is captured in a file named after the test.
package browsertest
