package partition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/encoding/clip"
	"github.com/holdfast-go/holdfast/sbr"
)

// Bounds of a partition's expression.
const (
	// MaxLength is the longest expression, in bytes.
	MaxLength = 16 << 10
	// MaxSides is the largest number of sides.
	MaxSides = 64
)

// Partition describes the sides of a partition by names, which are looked up in a
// cluster when it is simulated. See [Parse].
type Partition struct {
	sides []side
}

type side struct {
	condition Condition
	names     []name
}

// Condition is the state of the members on one side.
type Condition uint8

const (
	// Alive means that the members run and reach each other.
	Alive Condition = iota
	// Dead means that the processes have died provably: their hosts refuse connections,
	// or other processes have replaced them.
	Dead
	// Gone means that they have vanished without proof, as when their hosts lose power.
	// Other nodes cannot tell that from a broken link.
	Gone
)

// String returns "alive", "dead" or "gone".
func (c Condition) String() string {
	switch c {
	case Alive:
		return "alive"
	case Dead:
		return "dead"
	case Gone:
		return "gone"
	}
	return fmt.Sprintf("condition(%d)", uint8(c))
}

// name is one element of a side.
type name struct {
	kind nameKind
	text string
}

// nameKind is the kind of a name. The higher kind wins: a member that is named itself
// is on that side, wherever its zone and the rest are.
type nameKind uint8

const (
	anyName nameKind = iota
	restName
	zoneName
	memberName
)

func (n name) String() string {
	switch n.kind {
	case restName:
		return "*"
	case zoneName:
		return "zone:" + n.text
	case memberName:
		return "member:" + n.text
	case anyName:
	}
	return n.text
}

// Error lists all problems of a partition's expression or of a list of names.
type Error struct {
	// Problems are sentences. Each names the wrong part and the remedy.
	Problems []string
}

// Error implements error.
func (e *Error) Error() string { return strings.Join(e.Problems, "; ") }

// problems collects the sentences of an Error.
type problems []string

func (p *problems) add(format string, args ...any) { *p = append(*p, fmt.Sprintf(format, args...)) }

func (p problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return &Error{Problems: p}
}

// Parse parses an expression such as "1a|1b,1c": sides separated by bars, and on each
// side names separated by commas. Spaces around names are ignored.
//
//	1a               a zone, or the part of its name behind the last hyphens if no other zone ends so
//	9f3c             a member, by its id or the beginning of it
//	10.0.3.7:25520   a member, by its address, or by its host if no other member has it
//	zone:x member:x  where x could be either; "zone:" alone is the members without a zone
//	*                all members that are not named, on one side only
//	dead:1a          a side that has crashed, with proof of it
//	gone:1a          a side that has vanished without proof
//
// A member that is named itself is on that side even if its zone is on another. The
// error is an *Error. Whether the names exist is checked by [Simulate].
func Parse(expression string) (Partition, error) {
	if len(expression) > MaxLength {
		return Partition{}, &Error{Problems: []string{fmt.Sprintf("the partition is %d bytes long: use at most %d, for example by naming zones or *", len(expression), MaxLength)}}
	}
	parts := strings.Split(expression, "|")
	if len(parts) > MaxSides {
		return Partition{}, &Error{Problems: []string{fmt.Sprintf("the partition has %d sides: use at most %d", len(parts), MaxSides)}}
	}

	var p Partition
	var wrong problems
	rest := 0
	for i, part := range parts {
		s := side{}
		part = strings.TrimSpace(part)
		for _, c := range []Condition{Dead, Gone} {
			if after, ok := strings.CutPrefix(part, c.String()+":"); ok {
				s.condition, part = c, strings.TrimSpace(after)
				break
			}
		}
		if part == "" {
			wrong.add("side %d is empty: name a zone or a member on each side of a bar", i+1)
			continue
		}

		for text := range strings.SplitSeq(part, ",") {
			n := parseName(strings.TrimSpace(text))
			switch {
			case n.text == "" && n.kind != zoneName && n.kind != restName:
				wrong.add("side %d has an empty name in %q: put a zone or a member between commas", i+1, truncate(part))
				continue
			case n.kind == anyName && (strings.HasPrefix(n.text, "dead:") || strings.HasPrefix(n.text, "gone:")):
				wrong.add("%q is not the first name of its side, but dead: and gone: mean a whole one: put a bar before it", truncate(n.text))
				continue
			case n.kind == restName:
				rest++
			}
			s.names = append(s.names, n)
		}
		p.sides = append(p.sides, s)
	}

	if rest > 1 {
		wrong.add("* is used %d times: the other members can be on one side only", rest)
	}
	return p, wrong.err()
}

func parseName(text string) name {
	if text == "*" {
		return name{kind: restName}
	}
	if after, ok := strings.CutPrefix(text, "zone:"); ok {
		return name{zoneName, strings.TrimSpace(after)}
	}
	if after, ok := strings.CutPrefix(text, "member:"); ok {
		return name{memberName, strings.TrimSpace(after)}
	}
	return name{anyName, text}
}

func compareAddress(a, b sbr.Member) int {
	return cmp.Or(member.CompareAddr(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID))
}

// shown is how many items a sentence lists. It gives the number of the remaining ones.
const shown = 12

func formatList(all []string) string {
	text := strings.Join(all[:min(len(all), shown)], ", ")
	if n := len(all); n > shown {
		text += fmt.Sprintf(" and %d more", n-shown)
	}
	return text
}

// truncate shortens input that an error repeats.
func truncate(s string) string { return clip.End(s, 80) }

// String returns the shortest expression that parses to the same partition.
func (p Partition) String() string {
	sides := make([]string, len(p.sides))
	for i, s := range p.sides {
		sides[i] = s.String()
	}
	return strings.Join(sides, "|")
}

func (s side) String() string {
	names := make([]string, len(s.names))
	for i, n := range s.names {
		names[i] = n.String()
	}
	text := strings.Join(names, ",")
	if s.condition != Alive {
		text = s.condition.String() + ":" + text
	}
	return text
}

// placed is one side with its members, in address order.
type placed struct {
	name      string
	condition Condition
	members   []sbr.Member
}

// assignSides looks up the names. Every member is on exactly one side, except those that are
// already down, which are on none.
func (p Partition) assignSides(members []sbr.Member) ([]placed, error) {
	r := newDirectory(members)
	var wrong problems

	type spot struct {
		side int
		by   name
		kind nameKind
	}
	where := make(map[member.NodeID]spot)
	rest := -1
	for i, s := range p.sides {
		for _, n := range s.names {
			if n.kind == restName {
				rest = i
				continue
			}
			who, kind, err := r.find(n)
			if err != "" {
				wrong.add("%s", err)
				continue
			}

			for _, m := range who {
				have, ok := where[m.ID]
				switch {
				case ok && have.kind == kind && have.side != i:
					wrong.add("member %s is on side %d by %q and on side %d by %q: name it on one", m, have.side+1, truncate(have.by.String()), i+1, truncate(n.String()))
				case !ok || kind > have.kind:
					// A member's own name takes precedence over the name of its zone.
					where[m.ID] = spot{i, n, kind}
				}
			}
		}
	}

	out := make([]placed, len(p.sides))
	var left []string
	for _, m := range r.present {
		s, ok := where[m.ID]
		switch {
		case ok:
		case rest < 0:
			left = append(left, describeMember(m))
			continue
		default:
			s.side = rest
		}
		out[s.side].members = append(out[s.side].members, m)
	}

	if len(wrong) > 0 {
		return nil, wrong.err() // further problems may only follow from these
	}
	if len(left) > 0 {
		wrong.add("%s not on any side: name them, or put * on the side of all other members", listWithVerb(left))
	}

	living := false
	for i, s := range p.sides {
		out[i].name, out[i].condition = s.String(), s.condition
		if len(out[i].members) == 0 {
			wrong.add("side %d (%s) has no members: remove it, or name members that are on no other side", i+1, truncate(s.String()))
		}
		living = living || s.condition == Alive
	}
	if !living {
		wrong.add("every side is dead or gone: leave one alive")
	}
	return out, wrong.err()
}

func listWithVerb(list []string) string {
	if len(list) == 1 {
		return list[0] + " is"
	}
	return formatList(list) + " are"
}

func describeMember(m sbr.Member) string {
	if m.Zone == "" {
		return m.String()
	}
	return m.String() + " in zone " + m.Zone
}

// directory looks up members by the names that people use.
type directory struct {
	present []sbr.Member // in address order
	down    []sbr.Member
}

func newDirectory(members []sbr.Member) *directory {
	r := &directory{}
	for _, m := range slices.SortedFunc(slices.Values(members), compareAddress) {
		if m.Status == member.Down || m.Status == member.Removed {
			r.down = append(r.down, m)
		} else {
			r.present = append(r.present, m)
		}
	}
	return r
}

// meaning is one possible meaning of a name.
type meaning struct {
	kind    nameKind
	what    string
	members []sbr.Member
}

// find returns the members that n means, and whether n is a zone or a member; or what
// is wrong with it. A complete name has precedence over a part of one. Otherwise there
// must be exactly one meaning.
func (r *directory) find(n name) (who []sbr.Member, kind nameKind, wrong string) {
	for _, look := range []func([]sbr.Member, name) []meaning{wholeNames, partialNames} {
		switch found := distinctMeanings(look(r.present, n)); {
		case len(found) == 1:
			return found[0].members, found[0].kind, ""
		case len(found) > 1:
			var all []string
			for _, m := range found {
				all = append(all, m.what)
			}
			return nil, 0, fmt.Sprintf("%q may mean %s: write more of it, or zone: or member: before it", truncate(n.String()), formatList(all))
		}
	}

	for _, look := range []func([]sbr.Member, name) []meaning{wholeNames, partialNames} {
		if found := look(r.down, n); len(found) > 0 {
			return nil, 0, fmt.Sprintf("%q is %s, which is already down and not on any side: leave it out", truncate(n.String()), found[0].what)
		}
	}
	return nil, 0, fmt.Sprintf("%q is neither a member nor a zone; there are %s", truncate(n.String()), r.describeNames())
}

// describeNames lists all names that exist.
func (r *directory) describeNames() string {
	var zones, members []string
	for _, m := range r.present {
		if m.Zone != "" && !slices.Contains(zones, m.Zone) {
			zones = append(zones, m.Zone)
		}
		members = append(members, m.String())
	}
	slices.Sort(zones)
	text := "members " + formatList(members)
	if len(zones) > 0 {
		text = "zones " + formatList(zones) + " and " + text
	}
	return text
}

func wholeNames(members []sbr.Member, n name) (out []meaning) {
	var zone []sbr.Member
	for _, m := range members {
		if n.kind != zoneName && (string(m.ID) == n.text || m.Addr == n.text) {
			out = append(out, memberMeaning(m))
		}
		if n.kind != memberName && m.Zone == n.text {
			zone = append(zone, m)
		}
	}
	return appendZone(out, n.text, zone)
}

func partialNames(members []sbr.Member, n name) (out []meaning) {
	if n.text == "" {
		return nil
	}
	zones := make(map[string][]sbr.Member)
	var order []string
	for _, m := range members {
		if n.kind != zoneName && (strings.HasPrefix(string(m.ID), n.text) || hostOf(m.Addr) == n.text) {
			out = append(out, memberMeaning(m))
		}
		if n.kind != memberName && strings.HasSuffix(m.Zone, "-"+n.text) {
			if zones[m.Zone] == nil {
				order = append(order, m.Zone)
			}
			zones[m.Zone] = append(zones[m.Zone], m)
		}
	}

	for _, z := range order {
		out = appendZone(out, z, zones[z])
	}
	return out
}

func memberMeaning(m sbr.Member) meaning {
	return meaning{memberName, "member " + m.String(), []sbr.Member{m}}
}

func appendZone(to []meaning, zone string, members []sbr.Member) []meaning {
	if len(members) == 0 {
		return to
	}
	what := "zone " + zone
	if zone == "" {
		what = "the members without a zone"
	}
	return append(to, meaning{zoneName, what, members})
}

// distinctMeanings removes meanings with the same members. For a zone and its only member it
// keeps the member.
func distinctMeanings(all []meaning) (out []meaning) {
	for _, m := range all {
		same := func(have meaning) bool {
			return slices.EqualFunc(have.members, m.members, func(a, b sbr.Member) bool { return a.ID == b.ID })
		}
		if !slices.ContainsFunc(out, same) {
			out = append(out, m)
		}
	}
	return out
}

func hostOf(addr string) string {
	if i := strings.LastIndexByte(addr, ':'); i >= 0 {
		addr = addr[:i]
	}
	return strings.Trim(addr, "[]")
}

// Named returns the members that a list of names means. Names are those of a partition:
// zones and members, or * for all. Members that are already down cannot be named. The
// error is an *Error.
func Named(members []sbr.Member, names []string) ([]member.NodeID, error) {
	r := newDirectory(members)
	var wrong problems
	meant := make(map[member.NodeID]bool)
	for _, text := range names {
		if len(text) > MaxLength {
			wrong.add("a name is %d bytes long", len(text))
			continue
		}
		n := parseName(strings.TrimSpace(text))
		who, err := r.present, ""
		switch {
		case n.kind == restName:
		case n.text == "" && n.kind != zoneName:
			wrong.add("a name is empty: write a zone or a member")
			continue
		default:
			who, _, err = r.find(n)
		}
		if err != "" {
			wrong.add("%s", err)
			continue
		}

		for _, m := range who {
			meant[m.ID] = true
		}
	}

	var out []member.NodeID
	for _, m := range r.present {
		if meant[m.ID] {
			out = append(out, m.ID)
		}
	}
	return out, wrong.err()
}
