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
		s = Balanced{Tolerance: floatOrZero(p["tolerance"])}
	case LeastShard{}.Name():
		s = LeastShard{
			AbsoluteLimit: intOrZero(p["absolute-limit"]), RelativeLimit: floatOrZero(p["relative-limit"]),
			Threshold: intOrZero(p["threshold"]), MaxSimultaneous: intOrZero(p["max-simultaneous"]),
		}
	case ConsistentHash{}.Name():
		s = ConsistentHash{VirtualNodes: intOrZero(p["virtual-nodes"]), Limit: intOrZero(p["limit"])}
	case External{}.Name():
		s = External{}
	default:
		return nil, false
	}
	return s, Describe(s) == text && s.Validate() == nil
}

// intOrZero returns 0 if s is no number. Then the result of Describe differs from the text.
func intOrZero(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// floatOrZero returns 0 if s is no number, like intOrZero.
func floatOrZero(s string) float64 {
	f, _ := strconv.ParseFloat(s, 64)
	return f
}
