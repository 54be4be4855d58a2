package idioms

import (
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

func init() { //nolint:gochecknoinits // earlier releases are tested without this file
	live, record = sharding.Live, sharding.Record[int]
	makeStrict = func(o persistence.BindOptions, report func(error)) { once.PolicyOf(o.Bell).Strict = report }
}
