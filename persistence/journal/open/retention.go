package open

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/internal/cli"
)

// cutRetention returns a URL without the parameter retention, and the values of that parameter. It leaves the other
// parameters exactly as they are.
func cutRetention(text string) (rest string, values []string) {
	if path, ok := decodePath(text); ok && exists(path) { // the question mark is part of a file's name
		return text, nil
	}

	base, query, _ := strings.Cut(trimLine(text), "?")
	var others []string
	for pair := range strings.SplitSeq(query, "&") {
		if value, ok := strings.CutPrefix(pair, "retention="); ok {
			values = append(values, value)
		} else {
			others = append(others, pair)
		}
	}

	switch {
	case len(values) == 0:
		return text, nil
	case len(others) == 0:
		return base, values
	}
	return base + "?" + strings.Join(others, "&"), values
}

// withRetention returns the opener for the URL of a SQL store. It passes the URL to parse without the parameter retention.
func withRetention(text string, parse func(string) (opener, error)) (opener, error) {
	text, values := cutRetention(text)
	open, err := parse(text)
	if err != nil || len(values) == 0 {
		return open, err
	}

	retention, err := cli.ParseDuration(values[0])
	if err != nil || retention <= 0 || len(values) > 1 { // a malformed value may include a password, so it is not shown
		return nil, fmt.Errorf("%w: retention must be one positive duration, such as 36h or 30d", ErrURL)
	}
	return func(ctx context.Context, c Config) (Store, error) {
		c.Retention = retention
		return open(ctx, c)
	}, nil
}
