package scenario

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/problems"
)

// Only a late or extra report justifies a repetition. A missing report is a violation in either attempt.
func TestInconclusiveReports(t *testing.T) {
	heard := func(kind problems.Kind, at time.Duration) check.Heard {
		return check.Heard{Problem: problems.New(kind, "node-1", "something"), Began: at, From: at, To: at}
	}
	cause := check.Cause{Name: "fault", To: time.Minute, Kinds: []problems.Kind{problems.NodeGone}, Within: 5 * time.Second}
	prompt, extra := heard(problems.NodeGone, time.Second), heard(problems.StoreAway, time.Second)
	for name, tt := range map[string]struct {
		heard []check.Heard
		want  bool
	}{
		"correct":           {[]check.Heard{prompt}, false},
		"late":              {[]check.Heard{heard(problems.NodeGone, 10*time.Second)}, true},
		"extra":             {[]check.Heard{prompt, extra}, true},
		"missing and extra": {[]check.Heard{extra}, false},
	} {
		if got := isInconclusive(tt.heard, cause); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

// rejectingTarget reports a fixed list of problems, and rejects every command.
type rejectingTarget struct {
	chaos.Target
	list problems.List
}

func (t rejectingTarget) Problems(context.Context) problems.List { return t.list }

func (rejectingTarget) Operate(context.Context, string) error { return errors.New("no such member") }

func TestFailedRemedyIsViolationUnlessItsNodeHasDied(t *testing.T) {
	starved := problems.New(problems.NodeStarved, "node-1", "too little CPU")
	starved.Do = "holdfast drain node-1"
	gone := func(node string) []problems.Problem {
		return []problems.Problem{problems.New(problems.NodeGone, node, "died")}
	}
	for name, tt := range map[string]struct {
		list problems.List
		want int
	}{
		"alive":             {problems.List{Problems: []problems.Problem{starved}}, 1},
		"another node died": {problems.List{Problems: gone("node-2")}, 1},
		"died":              {problems.List{Problems: gone("node-1")}, 0},
		"replaced":          {problems.List{Past: gone("node-1")}, 0},
	} {
		o := &operator{target: rejectingTarget{list: tt.list}, log: slog.New(slog.DiscardHandler)}
		o.onFaultStart(nemesis.Done{Fault: nemesis.Fault{Kind: nemesis.Starve}, On: "node-1"})
		o.applyRemedy(t.Context(), starved)
		if len(o.found) != tt.want {
			t.Errorf("%s: got violations %v, want %d", name, o.found, tt.want)
		}
	}
}
