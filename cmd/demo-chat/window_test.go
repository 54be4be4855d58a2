//go:build browser && unix

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
)

// pastes replaces the text of the message box in one step.
func pastes(tab *browsertest.Tab, text string) {
	tab.Fill("#text", "")
	browsertest.Eval[bool](tab, fmt.Sprintf(`document.execCommand("insertText", false, %q)`, text))
}

// fillsRoom has a new user write more lines in the lobby than a window can show.
func fillsRoom(t *testing.T, tab *browsertest.Tab, url string) {
	t.Helper()
	joins(t, tab, url, "Ben")
	for i := range 15 {
		pastes(tab, fmt.Sprintf("Line %d,\nwhich continues\nfor a while.", i+1))
		tab.Press("Enter")
		tab.See(".line:not(.pending) .text", fmt.Sprintf("Line %d,", i+1))
	}
}

func TestNewLinesAreInWindow(t *testing.T) {
	d := startDev(t, 1)
	proxy := browsertest.StartProxy(t, d.api(0))
	browser := browsertest.Start(t)
	anna, ben := browser.Tab(t), browser.Tab(t)
	anna.Allow(browsertest.IgnoredOpenerPolicy)
	ben.Allow(browsertest.IgnoredOpenerPolicy)
	fillsRoom(t, ben, proxy.URL)
	joins(t, anna, proxy.URL, "Anna")

	// The list stays at its end if it shrinks while a scroll event is pending.
	const list = `document.querySelector("#scroll")`
	anna.See(".text", "Line 15,")
	browsertest.Eval[bool](anna, list+`.scrollTop -= 5, `+list+`.style.setProperty("max-height", "200px"), true`)
	anna.See(".text", "Line 15,")
	browsertest.Eval[bool](anna, list+`.style.removeProperty("max-height"), true`)

	for _, window := range browsertest.Windows() {
		anna.View(window)
		anna.See(".line:last-child .text", "")
		line := fmt.Sprint("Hello at ", window.Width)
		says(ben, line)
		anna.See(".text", line)
		for _, control := range []string{"#text", "#state", "#room", "#leave", "#close-room", "#rooms [aria-current] .label"} {
			anna.See(control, "")
		}
		anna.ScreenshotWindow("chat-full")

		// A reader of earlier lines is notified of new lines, but not of new members.
		anna.Wait(`document.querySelector("#scroll").scrollTop = 0, true`)
		anna.See(".text", "Line 1,")
		name := fmt.Sprint("Ben ", window.Width)
		ben.Click("#leave")
		joins(t, ben, proxy.URL, name)
		anna.Wait(fmt.Sprintf(`document.querySelector("#members").textContent.includes(%q)`, name))
		if anna.Shows("#jump", "") {
			t.Error("a new member counts as a new message")
		}
		says(ben, "Back as "+name)
		anna.See("#jump", "New messages")
		anna.Click("#jump")
		anna.See(".text", "Back as "+name)
	}
}

func TestPageLeavesPausedNode(t *testing.T) {
	d := startDev(t, 3, "--no-replace")
	browser := browsertest.Start(t)
	anna, ben := browser.Tab(t), browser.Tab(t)
	anna.Allow(`net::ERR_|WebSocket`)
	fillsRoom(t, ben, "http://"+d.api(2))
	joins(t, anna, "http://"+d.api(1), "Anna")
	anna.See("#node", "node-1")

	d.Pause(t, 1)
	says(anna, "Is anybody there?")
	for _, window := range browsertest.Windows() {
		anna.View(window)
		anna.See(".text", "Is anybody there?")
		anna.ScreenshotWindow("chat-failover")
	}
	ben.See(".text", "Is anybody there?")
	says(ben, "Yes.")
	anna.See(".text", "Yes.")
	anna.See("#state", "Connected")
}

func TestUnsentTextIsKept(t *testing.T) {
	d := startDev(t, 1)
	tab := browsertest.Start(t).Tab(t)
	joins(t, tab, "http://"+d.api(1), "Ann")
	const draft = `document.querySelector("#text").value`

	// The socket loses this line.
	browsertest.Eval[bool](tab, `(WebSocket.prototype.send = () => {}, true)`)
	const link = "https://example.org/wiki/Go_(programming_language)"
	says(tab, "("+link+").")
	tab.See(".pending .note", "Sending…")
	tab.ReloadDespiteWarning()
	tab.Wait(shows("(" + link + ")."))
	tab.Wait(fmt.Sprintf(`document.querySelector(".text a").href === %q && !document.querySelector(".pending")`, link))

	// A draft stays in its room, and lines stay read.
	tab.Fill("#text", "for the lobby")
	tab.Click(`[data-room="help"]`)
	tab.Wait(draft + ` === ""`)
	tab.Reload()
	tab.See("#empty", "") // the rooms are joined in order, so the lobby has its lines
	if tab.Shows(".badge", "") {
		t.Error("a line is unread again after a reload")
	}
	tab.Click(`[data-room="lobby"]`)
	tab.Wait(draft + ` === "for the lobby"`)

	pastes(tab, strings.Repeat("x", 2500))
	tab.Press("Enter")
	tab.See("#too-long", "it has 2500 bytes")
	tab.Wait(draft + `.length === 2500`)

	tab.Click("#leave")
	tab.Fill("#name", "Ben")
	tab.Press("Enter")
	tab.See("#my-name", "Ben")
	tab.Wait(draft + ` === ""`)
}

func TestPageExplainsRejections(t *testing.T) {
	d := startDev(t, 1)
	browser := browsertest.Start(t)
	anna, ben := browser.Tab(t), browser.Tab(t)
	anna.Allow(`/join: 422`)
	anna.Open("http://" + d.api(0))
	anna.Fill("#name", strings.Repeat("я", 37))
	anna.Press("Enter")
	anna.See("#enter-error", "it has 74 bytes, and the limit is 64")
	joins(t, anna, "http://"+d.api(0), "Anna")
	joins(t, ben, "http://"+d.api(0), "Ben")

	// A rejected line keeps the focus, and can be edited or discarded.
	const edit, discard = ".failed button:first-of-type", ".failed button:last-of-type"
	pastes(anna, "\x1b[31mred")
	anna.Press("Enter")
	anna.See(edit, "Edit")
	browsertest.Eval[bool](anna, fmt.Sprintf(`document.querySelector(%q).focus(), true`, edit))
	says(ben, "Hello")
	anna.See(".text", "Hello")
	anna.ScreenshotWindow("chat-rejected")
	anna.Press("Enter")
	anna.Wait(`document.querySelector("#text").value.endsWith("red") && !document.querySelector(".pending")`)
	anna.Press("Enter")
	anna.Click(discard)
	anna.Wait(`!document.querySelector(".pending")`)

	// A line in the ninth room waits until another room is left.
	for i := range 8 {
		anna.Fill("#room", fmt.Sprint("room-", i))
		anna.Press("Enter")
	}
	anna.See("#refusal", "limit of rooms")
	says(anna, "Anybody here?")
	anna.See(".pending .note", "Waiting until you are in this room")
	anna.ScreenshotWindow("chat-ninth-room")
	anna.Click(`[data-room="room-0"]`)
	anna.Click("#close-room")
	anna.Click(`[data-room="room-7"]`)
	anna.Wait(shows("Anybody here?") + ` && document.querySelector("#refusal").textContent === ""`)
}
