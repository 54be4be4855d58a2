//go:build browser

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestPageShowsSimulatedChargers(t *testing.T) {
	dir := t.TempDir()
	output, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}

	dev := exec.CommandContext(context.Background(), buildtest.Program(t, "examples/chargers"), "dev", fmt.Sprint("--base-port=", porttest.Row(t, 400)))
	dev.Dir, dev.Stdout, dev.Stderr = dir, output, output
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_, _, _ = dev.Process.Signal(os.Interrupt), dev.Wait(), output.Close()
		text, _ := os.ReadFile(output.Name())
		t.Logf("%s", text)
	})
	var link []byte
	waittest.Until(t, "dev has printed the link", func() bool {
		text, _ := os.ReadFile(output.Name())
		link = regexp.MustCompile(`http://\S+/#[A-Z2-7]{26}`).Find(text)
		return link != nil
	})
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`net::ERR_ABORTED`) // the page closes streams
	tab.Open(string(link))
	tab.Wait(`!simulated.hidden && notice.textContent === "4 of 4 online"`)
	tab.ClickAround(`[value="simulated-2"]`, func() { // a new charger shifts the others
		tab.Wait(`showPage({Rows: [{...listed[0], ID: "a-new-one"}, ...listed]}), true`)
	})
	tab.Wait(`chosen.textContent === "simulated-2"`)
	tab.Wait(`showPage({Rows: listed.filter(c => c.ID !== "a-new-one")}), rows.children.length === 4`)
	tab.Wait(`session.textContent === "charging" && parseFloat(power.textContent) > 0`)
	tab.Click("#unlock")
	tab.Wait(`unlocked.textContent.startsWith("simulated-2 has acknowledged")`)
	tab.Click("#update")
	tab.Wait(`firmware.textContent !== "factory"`)
	tab.Screenshot("chargers during a rollout")
	tab.Wait(`updated.textContent === "4 of 4 installed, 0 failed"`)
	tab.View(browsertest.View{Width: 390, Height: 900, Dark: true})
	tab.Screenshot("chargers on a phone")
}
