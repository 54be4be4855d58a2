package sharding

import (
	"errors"
	"strings"
)

// refusalText returns the text of err, which contains a rejection. If other errors are
// combined with it by errors.Join or multiple %w verbs, their texts follow on separate
// lines. Line breaks are the only structure that survives storage and the network, and
// [Refusal.Detail] relies on them.
func refusalText(err error) string {
	text, inCall := err.Error(), false
	var others []string
	for err != nil {
		if e, ok := err.(*Error); ok && e.Err != nil && !inCall { //nolint:errorlint // the loop unwraps
			text, inCall = e.Err.Error(), true
		}
		joined, ok := err.(interface{ Unwrap() []error })
		if !ok {
			err = errors.Unwrap(err)
			continue
		}

		err = nil
		for _, part := range joined.Unwrap() {
			if _, refused := errors.AsType[*Refusal](part); refused && err == nil {
				err = part
			} else if part != nil && part != ErrStop { //nolint:errorlint // only the bare sentinel is an instruction
				others = append(others, part.Error())
			}
		}

		// The text around multiple %w verbs cannot be attributed to one of them, so it is dropped.
		if err != nil {
			text, inCall = err.Error(), false
		}
	}
	return strings.Join(append([]string{text}, others...), "\n")
}

// Detail returns the part of Text that may be shown to a client. Text can have multiple
// lines, because it includes any errors that were joined with the rejection. Detail
// leaves those errors out.
//
// It selects the first line that contains Code, or the first line of Text if no line
// does. It then removes Code from the start of the line, so that "no-funds: 5 missing"
// becomes "5 missing".
func (r *Refusal) Detail() string {
	detail, _, _ := strings.Cut(r.Text, "\n")
	for line := range strings.SplitSeq(r.Text, "\n") {
		if strings.Contains(line, r.Code) {
			detail = line
			break
		}
	}
	return strings.TrimPrefix(detail, r.Code+": ")
}
