// Package custom has its own codec, so the rules for JSON do not apply.
package custom

import (
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type hidden struct{ amount int }

func newType(codec sharding.Codec) sharding.Entity {
	t := persistence.NewState[hidden]("a")
	t.Codec = codec
	return t
}
