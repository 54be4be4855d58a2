package idioms

import "github.com/holdfast-go/holdfast/persistence"

func init() { //nolint:gochecknoinits // earlier releases are tested without this file
	makeStrict = func(o persistence.BindOptions, report func(error)) { o.Services.Retries.Strict = report }
}
