package workflow

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Limits of each key of a [Limit].
const (
	// MaxSlots is the maximum number of slots.
	MaxSlots = 10_000
	// MaxQueue is the maximum number of steps that wait for a slot in order.
	MaxQueue = 1000
)

// ErrQueueFull is reported by [Status] and Events.Failed for a Step that cannot join the queue of a
// [Limit], because [MaxQueue] steps are waiting. The Step tries again when there is room.
var ErrQueueFull = sharding.Reject("workflow-queue-full")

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
	entity *persistence.Type[slots, slots]
	size   func(key string) int

	take, renew, free sharding.Method[slotRequest, bool]
	sleep             sharding.Method[sleepRequest, bool]
	look              sharding.Method[struct{}, slots]
	store             sharding.Method[slots, struct{}]
	resize            sharding.Method[int, struct{}]
}

// NewLimit returns a Limit. The name identifies it among the entity types. size returns the number of
// slots of a key, of which at most [MaxSlots] are used. It is called often, and must not block. While
// a key has no slots, its steps wait.
func NewLimit(name string, size func(key string) int) *Limit {
	l := &Limit{entity: persistence.NewState[slots](name), size: size}
	l.entity.Mailbox = MaxSlots + 2*MaxQueue // they all call when the entity has moved
	l.entity.CleanRejections = true
	done := func(persistence.Result[slots]) bool { return true }
	l.take = persistence.HandlePure(l.entity, "take", handledByKeeper, done)
	l.free = persistence.HandlePure(l.entity, "free", handledByKeeper, done)
	l.renew = persistence.Query(l.entity, "renew", func(slots, slotRequest) (bool, error) {
		return false, errors.New("workflow: this query must be handled by the keeper")
	})
	l.sleep = persistence.Query(l.entity, "sleep", func(slots, sleepRequest) (bool, error) {
		return false, errors.New("workflow: this query must be handled by the keeper")
	})
	l.look = persistence.Query(l.entity, "look", func(s slots, _ struct{}) (slots, error) { return s, nil })
	none := func(slots) struct{} { return struct{}{} }
	l.store = persistence.Handle(l.entity, "store", func(_, next slots) ([]slots, error) { return []slots{next}, nil }, none)
	l.resize = persistence.Handle(l.entity, "resize", func(s slots, size int) ([]slots, error) {
		s.Size = &size
		return []slots{s}, nil
	}, none)
	return l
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
		return &sharding.Error{Code: sharding.Malformed, Type: l.entity.Name(), ID: key, Err: fmt.Errorf("the size must be 0 to %d; got %d", MaxSlots, size)}
	}
	_, err := l.resize.Ask(ctx, r, key, size)
	return err
}

// Definition implements sharding.Entity.
func (l *Limit) Definition() *sharding.Definition { return l.checked(l.entity.Definition()) }

// CallDefinition implements sharding.Caller.
func (l *Limit) CallDefinition() *sharding.Definition { return l.checked(l.entity.CallDefinition()) }

func (l *Limit) checked(of *sharding.Definition) *sharding.Definition {
	d := *of
	if l.size == nil {
		d.Err = errors.Join(d.Err, errors.New("the size function of a Limit is required"))
	}
	return &d
}

// BindStore implements persistence.Bindable.
func (l *Limit) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	d := l.checked(l.entity.BindStore(store, o).Definition())
	stored, background := d.New, d.Background
	life, endLife := context.WithCancel(context.Background())
	d.Background = func(ctx context.Context, node sharding.Local) {
		defer endLife()
		background(ctx, node)
	}
	d.New = func() sharding.Behavior { return &keeper{limit: l, defs: d.Methods, entity: stored(), life: life} }
	return boundLimit{d}
}

// boundLimit is a Limit on one node.
type boundLimit struct{ d *sharding.Definition }

// Definition implements sharding.Entity.
func (l boundLimit) Definition() *sharding.Definition { return l.d }
