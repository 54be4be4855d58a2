package textfile

import "strings"

// Items returns what a line of a list names. People put several on one line, with commas
// between them. But a name may have a comma, too, and what was served under it must stay in
// reach, so the line itself counts as well where check accepts it. The error is that of the
// whole line.
func Items(line string, check func(item string) error) ([]string, error) {
	err := check(line)
	var items []string
	if err == nil {
		items = append(items, line)
	}
	if !strings.Contains(line, ",") {
		return items, err
	}

	for part := range strings.SplitSeq(line, ",") {
		part = strings.TrimSpace(part)
		switch {
		case part == "":
		case check(part) != nil:
			return items[:min(1, len(items))], err
		default:
			items = append(items, part)
		}
	}
	return items, nil
}
