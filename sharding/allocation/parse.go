package allocation

import (
	"strconv"
	"strings"
)

// Parse is the inverse of [Describe]: it converts text back into a strategy. This lets a
// node place the shards of entity types that its own program does not declare.
//
// Parse returns false if the strategy is unknown, or if it has unknown or invalid
// parameters.
func Parse(text string) (Strategy, bool) {
	name, rest, _ := strings.Cut(text, " ")
	p := map[string]string{}
	for word := range strings.FieldsSeq(rest) {
		key, value, _ := strings.Cut(word, "=")
		p[key] = value
	}

	var s Strategy
	switch name {
	case Balanced{}.Name():
		s = Balanced{Tolerance: decimal(p["tolerance"])}
	case LeastShard{}.Name():
		s = LeastShard{
			AbsoluteLimit: number(p["absolute-limit"]), RelativeLimit: decimal(p["relative-limit"]),
			Threshold: number(p["threshold"]), MaxSimultaneous: number(p["max-simultaneous"]),
		}
	case ConsistentHash{}.Name():
		s = ConsistentHash{VirtualNodes: number(p["virtual-nodes"]), Limit: number(p["limit"])}
	case External{}.Name():
		s = External{}
	default:
		return nil, false
	}
	return s, Describe(s) == text && s.Validate() == nil
}

// number returns 0 if s is no number. Then the result of Describe differs from the text.
func number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// decimal returns 0 if s is no number, like number.
func decimal(s string) float64 {
	f, _ := strconv.ParseFloat(s, 64)
	return f
}
