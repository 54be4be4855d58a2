package sweep

import (
	"errors"

	"github.com/holdfast-go/holdfast/sharding"
)

// ErrEntity marks an error of Config.Delete that concerns only one entity. Any number of such errors cannot
// stop a slice. Errors with the codes Unreadable and Failed need no mark.
var ErrEntity = errors.New("the entity is kept")

// concernsEntity reports whether other candidates may succeed after an error.
func concernsEntity(err error) bool {
	code := sharding.CodeOf(err)
	_, fromCall := errors.AsType[*sharding.Error](err)
	return errors.Is(err, ErrEntity) || (fromCall && (code == sharding.Unreadable || code == sharding.Failed))
}

// An obstacleError stops a slice. Its reason contains no entity IDs or user data, unlike its cause.
type obstacleError struct {
	reason string
	cause  error
}

func (e *obstacleError) Error() string { return e.reason + ": " + e.cause.Error() }

func storeError(err error) *obstacleError { return &obstacleError{"the store cannot be read", err} }
