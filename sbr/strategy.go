package sbr

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Strategy decides which side of a partition survives. This package has five
// implementations. All are comparable structs, so you can use == to check whether two
// nodes have the same strategy.
//
//sumtype:decl
type Strategy interface {
	// Name of the strategy, such as "keep-majority".
	Name() string
	// Validate reports every parameter that is out of range.
	Validate() error
	// Parameters by name, including those with default values. All nodes of a cluster
	// must have the same.
	Parameters() map[string]string

	// countingRule returns the role to which the count is restricted, and the order in which
	// members are considered.
	countingRule() (role string, order func(a, b Member) int)
	// propose decides by members, without voters.
	propose(*preparedView) proposal
	// voterPreference returns the strategy's preference about a side of a cluster on raft.
	voterPreference(*count) preference
}

// preference is a strategy's addition to what raft allows.
type preference struct {
	// stop stops the side even if it has the quorum, and abdicate leaves the generation
	// to another side.
	stop, abdicate bool
	rule           Rule
	explanation    string
	// after is how long the side waits before it claims, and why is the reason for
	// that.
	after time.Duration
	why   string
}

func orDefault(s Strategy) Strategy {
	if s == nil {
		return KeepMajority{}
	}
	return s
}

// Describe returns the name of a strategy with its parameters, except empty and false
// ones.
func Describe(s Strategy) string {
	params := s.Parameters()
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(params)) {
		if params[k] != "" && params[k] != "false" {
			parts = append(parts, k+"="+params[k])
		}
	}
	if len(parts) == 0 {
		return s.Name()
	}
	return s.Name() + "(" + strings.Join(parts, " ") + ")"
}

// Parse returns the strategy with the given name and parameters. It accepts the values
// that [Strategy.Name] and [Strategy.Parameters] return. A parameter that is missing from
// params gets its default value. The error lists every unknown or malformed parameter.
func Parse(name string, params map[string]string) (Strategy, error) {
	p := parser{name: name, unread: maps.Clone(params)}
	var s Strategy
	switch name {
	case "keep-majority":
		s = KeepMajority{Role: p.text("role")}
	case "static-quorum":
		s = StaticQuorum{QuorumSize: p.number("quorum-size"), Role: p.text("role")}
	case "keep-oldest":
		s = KeepOldest{DownIfAlone: p.boolean("down-if-alone", true), Role: p.text("role"), Strict: p.boolean("strict", false)}
	case "down-all":
		s = DownAll{}
	case "lease-majority":
		s = LeaseMajority{
			Role: p.text("role"), Lease: p.text("lease"),
			MinorityDelay: p.duration("minority-delay"), ReleaseAfter: p.duration("release-after"), AcquireTimeout: p.duration("acquire-timeout"),
		}
	default:
		return nil, fmt.Errorf("strategy %q is unknown: use keep-majority, static-quorum, keep-oldest, down-all or lease-majority", name)
	}

	if err := errors.Join(p.validate(), s.Validate()); err != nil {
		return nil, err
	}
	return s, nil
}

// parser removes the parameters that it reads. Those that are left at the end are
// unknown.
type parser struct {
	name   string
	unread map[string]string
	errs   []error
}

func (p *parser) text(key string) string {
	v := p.unread[key]
	delete(p.unread, key)
	return v
}

func (p *parser) addError(key, value, want string) {
	p.errs = append(p.errs, fmt.Errorf("%s: %s is %q: write %s", p.name, key, value, want))
}

func (p *parser) number(key string) int {
	v := p.text(key)
	if v == "" {
		return 0
	}
	n, err := strconv.Atoi(v)
	if err != nil {
		p.addError(key, v, "a whole number")
	}
	return n
}

func (p *parser) boolean(key string, absent bool) bool {
	v := p.text(key)
	if v == "" {
		return absent
	}
	b, err := strconv.ParseBool(v)
	if err != nil {
		p.addError(key, v, "true or false")
	}
	return b
}

func (p *parser) duration(key string) time.Duration {
	v := p.text(key)
	if v == "" {
		return 0
	}
	d, err := time.ParseDuration(v)
	if err != nil {
		p.addError(key, v, "a duration such as 2s")
	}
	return d
}

func (p *parser) validate() error {
	for _, k := range slices.Sorted(maps.Keys(p.unread)) {
		p.errs = append(p.errs, fmt.Errorf("%s: parameter %q is unknown", p.name, k))
	}
	return errors.Join(p.errs...)
}
