// Package dashboard contains the web page that the management port serves at "/". Programs do not
// normally import it.
//
// The page consists of plain HTML, CSS and JavaScript modules that are embedded in the program, with no
// build step. It contacts only the node that served it, which [Policy] enforces. It needs the token for
// admin operations, the contents of entities and the causes of problems.
//
//	index.html ─┬ workflows.js           workflow counts, list and timeline
//	            ├ background.js          reactions and schedules
//	            └ main.js ─┬─ api.js       requests, the token and the event stream
//	                       ├─ model.js     members and shards
//	                       ├─ problems.js  current and recent problems
//	                       ├─ entities.js  entity search, state and live history
//	                       ├─ traffic.js   traffic, errors and latency by type
//	                       ├─ grid.js      shards, on one canvas per type
//	                       ├─ panels.js    members, this node, moves and hot entities
//	                       ├─ events.js    cluster events
//	                       ├─ orders.js    cordon and drain
//	                       ├─ whatif.js    partition simulator
//	                       └─ dom.js       DOM helpers
//
// Guarantees:
//
//  1. The page loads and runs only its own files (TestThePageLoadsNothingFromElsewhere).
//  2. The page works without a mouse, in a narrow window, and in light and dark mode
//     (TestThePageIsUsableByKeyboard, TestEachViewOfThePage).
//  3. Changes in the cluster appear without a reload (TestANodeThatLeavesIsSeenWithItsMoves).
//  4. An admin operation requires a token, and the operator sees a dry run first
//     (TestCordonNeedsATokenAndShowsWhatItWouldDo).
//  5. Entity contents require a token and are rendered as text (TestEntityPage).
//
// TestWhatThePageCosts prints the page's CPU usage. The tests for 2 to 5 need a browser; see
// internal/testkit/browsertest.
package dashboard

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"path"
	"strings"
)

//go:embed page
var page embed.FS

// Policy is the content security policy of the page. It allows only the page's own files
// and the API of its own node.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Index is the name of the page itself.
const Index = "index.html"

// File is a file of the page.
type File struct {
	Content []byte
	// Type is the media type.
	Type string
	// Tag is the quoted ETag of the content.
	Tag string
}

// Lookup returns a file by name; ok is false when there is none.
func Lookup(name string) (f File, ok bool) {
	kind, ok := map[string]string{
		".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml",
	}[path.Ext(name)]
	if !ok || strings.Contains(name, "/") {
		return File{}, false
	}
	content, err := page.ReadFile("page/" + name)
	if err != nil {
		return File{}, false
	}
	sum := sha256.Sum256(content)
	const short = 12
	return File{content, kind, `"` + hex.EncodeToString(sum[:short]) + `"`}, true
}
