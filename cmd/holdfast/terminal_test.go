package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cli"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/problems"
)

func TestControlCharactersInIDs(t *testing.T) {
	var out bytes.Buffer
	w := cli.Terminal(&out)
	for _, part := range []string{"tenant-a/\x1b[2J", "é", "\xc2", "\x9b31m\u202e\r\n\tok\x7f"} { // one character comes in two parts
		if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
			t.Fatalf("got %d, %v", n, err)
		}
	}
	if got, want := out.String(), `tenant-a/\u001b[2Jé\u009b31m\u202e\u000d`+"\n\tok"+`\u007f`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIDsAreEscapedInTables(t *testing.T) {
	if got, want := (table{{"ID", "N"}, {"a\nb\tc", "1"}}).String(), "ID               N\na\\u000ab\\u0009c  1\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for id, want := range map[string]string{
		"tenant-a/42": "tenant-a/42", "👩\u200d👩\u200d👧": "👩\u200d👩\u200d👧", "علی\u200cرضا": "علی\u200cرضا", "two words": `"two words"`,
		"a\u202eb": "\"a\u202eb\"", "a\nb": `"a\nb"`, "<b>\x1b": `"<b>\u001b"`,
	} {
		if got := quoteIfNeeded(id); got != want {
			t.Errorf("%+q: got %+q, want %+q", id, got, want)
		}
	}

	for text, want := range map[string]string{"👩\u200d👧 <3": "\"👩\u200d👧 <3\"\n", "a\x01": "2 bytes: 6101\n"} {
		if got := (content{Bytes: []byte(text)}).text(); got != want {
			t.Errorf("%+q: got %+q, want %+q", text, got, want)
		}
	}
}

// A line break in an ID or an error could otherwise forge a line of the output, such as a suggested command.
func TestLineBreaksAreEscaped(t *testing.T) {
	const text = "a\nforged"
	var report httpapi.ProblemReport
	report.Problems = []problems.Problem{{What: text, Cause: text}}
	workflow := httpapi.Workflow{ID: text, Why: text, Cancelled: true, Reason: text, NotUndone: []string{text}, Signals: []string{text}}
	for _, got := range []string{statusText(&report), timeline(&workflow), shownRecord{Refusal: text}.String()} {
		if strings.Contains(got, "\nforged") || !strings.Contains(got, `a\u000aforged`) {
			t.Errorf("got %q, want escaped line breaks", got)
		}
	}
}

func TestLinesFitTerminalWidth(t *testing.T) {
	text := "  Why    " + strings.Repeat("wörter ", 30) + "\n" + strings.Repeat("x", 100) + "\nshort\n"
	got := wrapLines(text)
	for line := range strings.Lines(got) {
		if n := utf8.RuneCountInString(line); n > lineWidth+1 && !strings.HasPrefix(line, "xxx") {
			t.Errorf("a line has %d characters: %s", n, line)
		}
	}
	if !slices.Equal(strings.Fields(got), strings.Fields(text)) || !strings.Contains(got, "\n         wörter") {
		t.Errorf("got %s", got)
	}
}

func TestCommandsAreCompleted(t *testing.T) {
	slowtest.Skip(t)
	for line, want := range map[string]string{
		"": "completion", "dr": "drain", "journal ve": "verify", "drain node-3 --wa": "--wait", "completion f": "fish", "members --js": "--json",
	} {
		words := strings.Split(line, " ")
		code, out, errOut := play(append([]string{"complete", "--"}, words...)...)
		if got := strings.Fields(out); code != 0 || !slices.Contains(got, want) || (line != "" && len(got) != 1) {
			t.Errorf("%q: got %d %q %s, want %s", line, code, got, errOut, want)
		}
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		if code, out, _ := play("completion", shell); code != 0 || !strings.Contains(out, "holdfast complete --") {
			t.Errorf("%s: got %d %s", shell, code, out)
		}
	}
}

func TestHelpAndVersionAreFoundWherePeopleLook(t *testing.T) {
	for args, want := range map[string]string{
		"help": "holdfast why account tenant-a/eve", "help drain": "holdfast drain node-3 --wait", "--version": "holdfast ", "--help": "Manage nodes",
	} {
		if code, out, _ := play(strings.Fields(args)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: got %d %s, want %q in it", args, code, out, want)
		}
	}
}

func TestMembersShowsWhomAnOperatorKeepsFromShards(t *testing.T) {
	op := &fakeOperator{}
	url := startOperated(t, op, nil)
	list := recordedList(t)
	for i, cordon := range []placement.Cordon{placement.Open, placement.Cordoned, placement.Draining} {
		op.nodes = append(op.nodes, httpapi.PlacementNode{Member: member.Member{Node: member.Node{ID: list.Members[i].ID}}, Cordon: cordon})
	}
	code, out, errOut := play("members", "--url", url)
	if code != 0 || strings.Count(out, " cordoned\n") != 1 || strings.Count(out, " draining\n") != 1 {
		t.Errorf("got %d %s%s, want one member cordoned and one draining", code, out, errOut)
	}
}

func TestTimesArePrintedInUTC(t *testing.T) {
	at := time.Date(2027, 1, 2, 3, 0, 0, 0, time.FixedZone("JST", 9*60*60))
	if got, want := formatTime(at), "2027-01-01T18:00:00.000000000Z"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
