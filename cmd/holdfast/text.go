package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/protocol/partition"
)

// fateText returns what happens to a side, in words.
func fateText(s httpapi.SideAnswer) string {
	if s.Fate == partition.GoesOn.String() {
		return "survives"
	}
	return strings.ReplaceAll(s.Fate, "-", " ")
}

// simulationText returns the result of a simulation as text.
func simulationText(a httpapi.SimulateAnswer) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("partition  %s", a.Partition)
	line("strategy   %s", a.Strategy)
	line("voters     %d (%s)", a.Voters, a.VotersFrom)
	line("store      %s", settingsText(a))
	line("")

	t := table{{"SIDE", "MEMBERS", "VOTERS", "QUORUM", "VERDICT", "DOWNS", "FATE"}}
	for _, s := range a.Sides {
		t = append(t, []string{
			s.Name, fmt.Sprint(len(s.Members)), fmt.Sprintf("%d of %d", s.Voters, a.Voters), formatBool(s.Quorum), verdictText(s), fmt.Sprint(len(s.Downs)),
			fateText(s),
		})
	}

	for _, lost := range []struct {
		fate    string
		members []httpapi.SideMember
	}{{"has crashed", a.Dead}, {"has vanished", a.Gone}, {"is down already", a.Down}} {
		if n := len(lost.members); n > 0 {
			votes := 0
			for _, m := range lost.members {
				if m.Voter {
					votes++
				}
			}
			t = append(t, []string{"-", fmt.Sprint(n), fmt.Sprintf("%d of %d", votes, a.Voters), "-", "-", "-", lost.fate})
		}
	}
	b.WriteString(t.String())

	for _, s := range a.Sides {
		line("")
		line("%s %s: %s", s.Name, fateText(s), s.Words)
		b.WriteString(indent(sideMembers(s.Members)))
		var events table
		for _, e := range s.Events {
			events = append(events, []string{"+" + milliseconds(e.AtMs), e.What})
		}
		b.WriteString(indent(events.String()))
	}

	line("")
	line("Result: %s.", a.Conclusion)
	if a.VotersFrom == httpapi.VotersDerived {
		line("%s", derivedNote)
	}
	return b.String()
}

// settingsText returns the settings that decide whether a side may claim a generation.
func settingsText(a httpapi.SimulateAnswer) string {
	switch {
	case !a.Store:
		return "none"
	case !a.AllowLossy:
		return "yes, for sides with at least half of the voters"
	}
	return "yes"
}

func verdictText(s httpapi.SideAnswer) string {
	text := s.Verdict
	if s.Lossy {
		text += " with loss"
	}
	if s.AfterMs > 0 {
		text += " after " + milliseconds(s.AfterMs)
	}
	if s.Abdicate {
		text += " and abdicate"
	}
	return text
}

func milliseconds(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }

func sideMembers(members []httpapi.SideMember) string {
	var t table
	for _, m := range members {
		votes := ""
		if m.Voter {
			votes = "votes"
		}
		t = append(t, []string{member.Node{ID: m.ID, Addr: m.Addr}.Name(), orDash(m.Zone), m.Status, votes})
	}
	return t.String()
}

func indent(lines string) string {
	var b strings.Builder
	for line := range strings.Lines(lines) {
		b.WriteString("  " + line)
	}
	return b.String()
}
