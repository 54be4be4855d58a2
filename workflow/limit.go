package workflow

import (
	"context"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
	"github.com/holdfast-go/holdfast/workflow/internal/limit"
)

// Limits of each key of a [Limit].
const (
	// MaxSlots is the maximum number of slots.
	MaxSlots = limit.MaxSlots // 10,000
	// MaxQueue is the maximum number of steps that wait for a slot in order.
	MaxQueue = limit.MaxQueue // 1,000
)

// ErrQueueFull is reported by [Status] and Events.Failed for a Step that cannot join the queue of a
// [Limit], because [MaxQueue] steps are waiting. The Step tries again when there is room.
var ErrQueueFull = limit.ErrQueueFull

// A Limit restricts how many attempts of Steps run concurrently for each key, in the whole cluster. Add
// it to Config.Entities on every node. Steps of different workflow types can share a Limit.
//
// A slot belongs to a running attempt and not to a workflow. A workflow that sleeps, waits for a retry,
// or has been terminated holds none, and a blocked one only until its running attempts return.
// The slots of a crashed node are released after 30 seconds.
// An attempt that cannot renew its slot for 20 seconds is canceled and counts as failed. Slots are
// also renewed while the store is unavailable.
//
// Steps get their slots in the order of their arrival, and keep their place if their workflow moves.
type Limit struct {
	keys *limit.Type
}

// NewLimit returns a Limit. The name identifies it among the entity types. size returns the number of
// slots of a key, of which at most [MaxSlots] are used. It is called often, and must not block. While
// a key has no slots, its steps wait.
func NewLimit(name string, size func(key string) int) *Limit {
	return &Limit{limit.New(limit.Config{
		Name: name, Size: size,
		CanWake: func(step history.Address, r sharding.Router) bool { return wakeMethodOf(step, r) != nil },
		Wake: func(ctx context.Context, step history.Address, r sharding.Router) (gone bool) {
			return sendWakeup(ctx, step, r, wakeRunning) == wakeDone
		},
	})}
}

// For returns an option with which each attempt of a Step first waits for a slot of key. The wait does not
// count toward the attempt's timeout or Settings.Deadline. A Step can have only one Limit.
//
// The key is stored as the ID of an entity. A key without a slash can be used by all tenants. A key with a
// slash is checked like any other ID, so a Step can fail with sharding.ErrOtherTenant.
func (l *Limit) For(key string) Option { return Option{limit: l, key: key} }

// SetSize stores the number of slots of a key, from 0 to [MaxSlots]. That number then applies instead of
// the function passed to [NewLimit]. Running attempts keep their slots if the number is reduced.
//
// SetSize is an ordinary command to the entity with the ID key. A tenant can therefore change only
// keys that it could call.
func (l *Limit) SetSize(ctx context.Context, r sharding.Router, key string, size int) error {
	if size < 0 || size > MaxSlots {
		return &sharding.Error{Code: sharding.Malformed, Type: l.keys.Name(), ID: key, Err: fmt.Errorf("the size must be 0 to %d; got %d", MaxSlots, size)}
	}
	_, err := l.keys.Resize.Ask(ctx, r, key, size)
	return err
}

// Definition implements sharding.Entity.
func (l *Limit) Definition() *sharding.Definition { return l.keys.Definition() }

// CallDefinition implements sharding.Caller.
func (l *Limit) CallDefinition() *sharding.Definition { return l.keys.CallDefinition() }

// BindStore implements persistence.Bindable.
func (l *Limit) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	return l.keys.BindStore(store, o)
}
