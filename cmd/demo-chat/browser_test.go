//go:build browser && unix

package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

// texts is a JavaScript expression for what the log shows.
const texts = `[...document.querySelectorAll("#log .line:not(.pending) .text")].map(e => e.textContent)`

// shows returns an expression that is true if the log shows exactly these lines.
func shows(lines ...string) string {
	return fmt.Sprintf(`JSON.stringify(%s) === JSON.stringify(["%s"])`, texts, strings.Join(lines, `","`))
}

// joins opens the page of a node and joins.
func joins(t *testing.T, tab *browsertest.Tab, url, name string) {
	t.Helper()
	tab.Open(url)
	tab.Fill("#name", name)
	tab.Click("#enter button")
	tab.Wait(`document.querySelector("#state").dataset.state === "online"`)
	tab.Wait(`document.querySelector("#count").textContent !== " "`)
}

func says(tab *browsertest.Tab, text string) {
	tab.Fill("#text", text)
	tab.Press("Enter")
}

// This test covers the page's main scenario.
func TestTabsShareChatThroughCrash(t *testing.T) {
	d := startDev(t, 2)
	browser := browsertest.Start(t)
	anna, ben := browser.Tab(t), browser.Tab(t)
	front := "http://" + d.api(0)
	joins(t, anna, front, "Anna Schmidt")
	joins(t, ben, front, "Ben")
	node := map[*browsertest.Tab]string{}
	for _, tab := range []*browsertest.Tab{anna, ben} {
		node[tab] = tab.Text("#node")
	}

	if node[anna] == node[ben] { // the front door takes turns, but loading a page takes more than one connection
		other := 1
		if strings.Contains(node[anna], d.api(1)) {
			other = 2
		}
		ben.Open("http://" + d.api(other))
		joins(t, ben, "http://"+d.api(other), "Ben")
		node[ben] = ben.Text("#node")
	}

	if node[anna] == node[ben] {
		t.Fatalf("both tabs are %s, want two nodes", node[anna])
	}
	all := []string{"Good morning!", "Morning. Is the new release out?", "Since an hour ago, without one failed request."}
	says(anna, all[0])
	ben.Wait(shows(all[:1]...))
	says(ben, all[1])
	anna.Wait(shows(all[:2]...))
	anna.Fill("#text", "Since")
	ben.Wait(`document.querySelector("#typing").textContent === "Anna Schmidt is typing…"`)
	says(anna, all[2])
	for _, tab := range []*browsertest.Tab{anna, ben} {
		tab.Wait(shows(all...))
		tab.Wait(`document.querySelector("#count").textContent === "2 people"`)
	}

	anna.Screenshot("chat-light")
	anna.View(browsertest.View{Dark: true})
	anna.Screenshot("chat-dark")
	anna.View(browsertest.View{Width: 390, Height: 844})
	anna.Screenshot("chat-narrow")
	anna.Click("#people-toggle")
	anna.Wait(`document.activeElement.id === "people-close"`)
	if seen := browsertest.Eval[string](anna, `[...document.querySelectorAll("#members li")].filter((li) => {
		const at = li.getBoundingClientRect();
		return li.contains(document.elementFromPoint(at.x + at.width / 2, at.y + at.height / 2));
	}).map((li) => li.querySelector("b").textContent).join()`); seen != "Anna Schmidt,Ben" {
		t.Errorf("on a phone the panel shows %q, want both people", seen)
	}

	anna.Screenshot("chat-people-phone")
	anna.Press("Escape")
	anna.Wait(`document.activeElement.id === "people-toggle" && document.querySelector("#people").offsetWidth === 0`)
	anna.View(browsertest.View{})

	// The node of Anna's tab is killed while both talk.
	victim := 1
	if strings.Contains(node[anna], d.api(2)) {
		victim = 2
	}

	anna.Allow(`WebSocket connection to .* failed`)
	anna.Allow(`ERR_(CONNECTION|EMPTY|SOCKET)`)
	ben.Allow(`ERR_(CONNECTION|EMPTY|SOCKET)`)
	d.Signal(t, victim, syscall.SIGKILL)
	for i := range 4 {
		all = append(all, fmt.Sprintf("After the kill, line %d.", i+1))
		says(ben, all[len(all)-1])
	}

	anna.Wait(fmt.Sprintf(`document.querySelector("#state").dataset.state === "online" && document.querySelector("#node").textContent !== %q`, node[anna]))
	for _, tab := range []*browsertest.Tab{anna, ben} {
		tab.Wait(shows(all...))
	}
	all = append(all, "Back, on the other node, and nothing is missing.")
	says(anna, all[len(all)-1])
	for _, tab := range []*browsertest.Tab{anna, ben} {
		tab.Wait(shows(all...))
		tab.Wait(`document.querySelectorAll("#log .pending").length === 0 && document.querySelector("#text").value === ""`)
	}
	anna.Screenshot("chat-after-a-kill")
}

// This test uses the page without a mouse.
func TestPageKeyboardAndAnnouncements(t *testing.T) {
	d := startDev(t, 1)
	tab := browsertest.Start(t).Tab(t)
	tab.Open("http://" + d.api(1))
	tab.Screenshot("chat-join")
	tab.Wait(`document.activeElement.id === "name"`)
	tab.Fill("#name", "<b>Eve</b>")
	tab.Press("Enter")
	tab.Wait(`document.activeElement.id === "text"`)
	tab.Wait(`document.querySelector("#state").textContent === "Connected"`)
	tab.Wait(`!document.querySelector("#empty").hidden`)
	says(tab, `<img src=x onerror=alert(1)> <script>alert(1)</script>`)
	tab.Wait(shows(`<img src=x onerror=alert(1)> <script>alert(1)</script>`))
	tab.Wait(`document.querySelector("#log").getAttribute("aria-live") === "polite" && document.querySelector("#log .name").textContent === "<b>Eve</b>"`)
	tab.Fill("#room", "Team Alpha")
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#title").textContent === "team-alpha" && document.activeElement.id === "text"`)
	tab.Wait(`document.querySelector("#rooms [aria-current]").dataset.room === "team-alpha"`)
	says(tab, "only here")
	tab.Wait(shows("only here"))
	tab.Reload()
	tab.Wait(shows("only here"))
	tab.Click(`[data-room="lobby"]`)
	tab.Wait(shows(`<img src=x onerror=alert(1)> <script>alert(1)</script>`))
	unlabelled := browsertest.Eval[int](tab, `[...document.querySelectorAll("button, input, textarea")].filter(e => !(e.textContent.trim() || e.getAttribute("aria-label") || e.labels?.length)).length`)
	if unlabelled != 0 {
		t.Errorf("controls without a label: got %d, want none", unlabelled)
	}

	says(tab, `See https://example.org/a?b=1 (or http://[::1]:8080/), not javascript:alert(1).`)
	tab.Wait(`document.querySelectorAll("#log .line:not(.pending) .text a").length === 2`)
	if links := browsertest.Eval[string](tab, `[...document.querySelectorAll("#log .text a")].map((a) => a.href + " " + a.rel).join()`); links != "https://example.org/a?b=1 noopener noreferrer nofollow,http://[::1]:8080/ noopener noreferrer nofollow" {
		t.Errorf("got the links %s, want the two addresses without what follows them", links)
	}
	tab.Click("#leave")
	tab.Wait(`document.activeElement.id === "name" && document.querySelector("#app").hidden`)
}

func TestPageReportsTakenName(t *testing.T) {
	d := startDev(t, 1)
	browser := browsertest.Start(t)
	first, second := browser.Tab(t), browser.Tab(t)
	joins(t, first, "http://"+d.api(1)+"/?room=Team%20Alpha", "Ann")
	first.Wait(`document.querySelector("#title").textContent === "team-alpha" && location.search === "?room=team-alpha"`)
	joins(t, second, "http://"+d.api(1)+"/?room=team-alpha", "Ann")
	second.Wait(`document.querySelector("#notice").textContent.startsWith("Ann is already here.") && !document.querySelector("#notice").hidden`)
}

func TestClickWhileRoomListChanges(t *testing.T) {
	d := startDev(t, 1)
	tab := browsertest.Start(t).Tab(t)
	joins(t, tab, "http://"+d.api(1)+"/?room=first", "Ann")
	tab.Fill("#room", "second")
	tab.ClickAround(`[data-room="first"]`, func() {
		tab.Wait(`document.querySelector("#open").requestSubmit(), document.querySelector("#title").textContent === "second"`)
	})
	tab.Wait(`document.querySelector("#title").textContent === "first"`)
}

// This test opens the page at a node's own port instead of the load balancer.
func TestPageReconnectsAfterNodeCrash(t *testing.T) {
	d := startDev(t, 2)
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`net::ERR_`) // the node goes
	tab.Allow(`WebSocket`)
	tab.Open("http://" + d.api(1) + "/")
	tab.Fill("#name", "Ann")
	tab.Press("Enter")
	tab.Wait(`document.querySelector("#state").dataset.state === "online" && document.querySelector("#node").textContent.includes("node-1")`)
	tab.Fill("#text", "before")
	tab.Press("Enter")
	tab.Wait(`document.querySelectorAll("#log .line").length === 1 && document.querySelectorAll("#log .pending").length === 0`)
	d.Signal(t, 1, syscall.SIGKILL)
	tab.Wait(`document.querySelector("#state").dataset.state === "online" && document.querySelector("#node").textContent.includes("node-2")`)
	tab.Fill("#text", "after")
	tab.Press("Enter")
	tab.Wait(`document.querySelectorAll("#log .line").length === 2 && document.querySelectorAll("#log .pending").length === 0`)
}
