package problems_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

var noon = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

func at(seconds int) time.Time { return noon.Add(time.Duration(seconds) * time.Second) }

func TestProblemIsLoggedAtStartAndEnd(t *testing.T) {
	var log bytes.Buffer
	b := problems.NewBook(slog.New(slog.NewTextHandler(&log, nil)))
	down := problems.New(problems.StoreAway, "journal", "the store does not answer")
	other := problems.New(problems.NodeGone, "node-2", "node-2 died")
	other.Quiet = true
	for second, found := range [][]problems.Problem{{down, other}, {down, other}, {down}, {}} {
		news := b.Update(at(second), found)
		if want := second != 1; news != want {
			t.Errorf("after %d s: got news %v, want %v", second, news, want)
		}
	}

	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 || !strings.Contains(lines[0], "level=ERROR") || !strings.Contains(lines[0], "store-away") || !strings.Contains(lines[1], "lasted=3s") {
		t.Errorf("got log\n%s\nwant one line for the beginning and one for the end, and nothing of what another node logs", log.String())
	}
	list := b.List()
	if len(list.Problems) != 0 || len(list.Past) != 2 || list.Past[0].Outcome == "" || list.Past[0].Ended.Sub(list.Past[0].Since) != 3*time.Second {
		t.Errorf("got %+v, want two past problems with times and outcomes", list)
	}
}

func TestProblemOfSeveralNodesIsMerged(t *testing.T) {
	seen := func(node string, since int, quiet bool, what string) problems.List {
		p := problems.New(problems.NodeGone, "node-9", "%s", what)
		p.Since, p.SeenBy, p.Quiet = at(since), []string{node}, quiet
		return problems.List{Problems: []problems.Problem{p}}
	}
	store := problems.New(problems.StoreAway, "journal", "away")
	store.Since = at(9)
	got := seen("node-2", 1, true, "node-9 died, and much more that only this node says").Merge(seen("node-1", 2, false, "node-9 died")).Merge(problems.List{Problems: []problems.Problem{store}})
	if len(got.Problems) != 2 || got.Problems[0].Kind != problems.StoreAway {
		t.Fatalf("got %+v, want the outage first, then the death", got.Problems)
	}
	if p := got.Problems[1]; p.What != "node-9 died" || !slices.Equal(p.SeenBy, []string{"node-1", "node-2"}) || !p.Since.Equal(at(1)) {
		t.Errorf("got %+v, want the words of the node that logs it, the earliest time and both nodes", p)
	}
}

func TestStillObservedProblemStaysOpen(t *testing.T) {
	p := problems.New(problems.ViewFailing, "statements", "it fails")
	p.Since = at(0)
	over := p
	over.Ended = at(5)
	later := over
	later.Since, later.Ended = at(100), at(101)
	got := problems.List{Past: []problems.Problem{over, later}}.Merge(problems.List{Problems: []problems.Problem{p}})
	if len(got.Problems) != 1 || len(got.Past) != 1 || !got.Past[0].Since.Equal(at(100)) {
		t.Errorf("got %+v, want one open problem, and the later one as past", got)
	}
}

// The store keeps problems as strangers see them.
func TestRedactedProblemMatchesOriginal(t *testing.T) {
	open := problems.New(problems.EntityDamaged, "account/zoe", "account/zoe cannot be loaded")
	open.Since = at(0)
	over := open
	over.Ended = at(5)
	if got := (problems.List{Past: []problems.Problem{over.ForStrangers()}}).Merge(problems.List{Problems: []problems.Problem{open}}); len(got.Past) > 0 {
		t.Errorf("got %+v as past, want nothing while it is open", got.Past)
	}
	for _, lists := range [][2]problems.Problem{{over, over.ForStrangers()}, {over.ForStrangers(), over}} {
		got := problems.List{Past: lists[:1]}.Merge(problems.List{Past: lists[1:]}).Past
		if len(got) != 1 || got[0].About != "account/zoe" || got[0].What != over.What {
			t.Errorf("got %+v, want it once, with its id", got)
		}
	}
}

func TestStrangersSeeNoDataOfUsers(t *testing.T) {
	const id = "zoe@example.org"
	for _, kind := range []problems.Kind{problems.EntityDamaged, problems.EntityStuck, problems.EntityHot} {
		p := problems.New(kind, "account/"+id, "account/%s does not work", id)
		p.Cause, p.Outcome = "cannot read \""+id+"\"", "account/"+id+" works"
		raw, err := json.Marshal(p.ForStrangers())
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(raw), "zoe") || !strings.Contains(string(raw), "account/…") {
			t.Errorf("%s: got %s, want the type without the id", kind, raw)
		}
	}

	view := problems.New(problems.ViewFailing, "statements", "the view does not go on")
	view.Cause = "duplicate key (eve)"
	if view.ForStrangers().Cause != "" {
		t.Error("the cause of a failing view is shown")
	}
}

// What stands under "do" is copied into a shell.
func TestCommandsQuoteUserSuppliedNames(t *testing.T) {
	for id, want := range map[string]string{"eve": "holdfast free account eve", "o'neil; rm": `holdfast free account 'o'\''neil; rm'`, "a/b c": "holdfast free account 'a/b c'"} {
		if got := problems.New(problems.EntityStuck, "account/"+id, "stuck").Do; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
