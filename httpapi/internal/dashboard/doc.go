// Package dashboard (for Holdfast's own use) contains the web page that the management port serves at
// "/".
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
//	                       ├─ sockets.js   messages, closes and rejections by route
//	                       ├─ grid.js      shards, on one canvas per type
//	                       ├─ panels.js    members, this node, moves and hot entities
//	                       ├─ events.js    cluster events
//	                       ├─ orders.js    cordon and drain
//	                       ├─ whatif.js    partition simulator
//	                       └─ dom.js       DOM helpers
//
// Guarantees:
//
//  1. The page loads and runs only its own files.
//  2. The page works without a mouse, in a narrow window, and in light and dark mode.
//  3. Changes in the cluster appear without a reload.
//  4. An admin operation requires a token, and the operator sees a dry run first.
//  5. Entity contents require a token and are rendered as text.
package dashboard

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestPageLoadsNothingFromElsewhere
//   - Guarantee 2: TestPageIsUsableByKeyboard, TestEachViewOfThePage, TestResultsAreInWindow
//   - Guarantee 3: TestLeavingNodeIsShownWithMoves
//   - Guarantee 4: TestCordonRequiresTokenAndShowsPreview
//   - Guarantee 5: TestEntityPage

// TestCostOfPage prints the page's CPU usage. The tests for 2 to 5 need a browser; see
// internal/dev/testutil/browsertest.
