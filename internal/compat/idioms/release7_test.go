package idioms

import "github.com/holdfast-go/holdfast/sharding"

func init() { //nolint:gochecknoinits // earlier releases are tested without this file
	live, record = sharding.Live, sharding.Record[int]
}
