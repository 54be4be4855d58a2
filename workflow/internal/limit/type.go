package limit

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

const (
	// MaxSlots is the maximum number of slots of a key.
	MaxSlots = 10_000
	// MaxQueue is the maximum number of steps in the queue of a key.
	MaxQueue = 1000
)

// ErrQueueFull is returned by Take if the step would make the queue exceed MaxQueue.
var ErrQueueFull = sharding.Reject("workflow-queue-full")

// Config describes a limit.
type Config struct {
	// Name is the name of the entity type.
	Name string
	// Size returns the number of slots of a key.
	Size func(key string) int
	// CanWake reports whether the node of r can send wakeups to a step.
	CanWake func(step history.Address, r sharding.Router) bool
	// Wake tells a step to ask for its slot again. It reports whether the step no longer waits.
	Wake func(ctx context.Context, step history.Address, r sharding.Router) (gone bool)
}

// Type is the entity type of a limit, with one entity per key.
type Type struct {
	// Take asks for a slot, Renew extends its lease, and Free releases a slot or a place in the queue. Take and Renew
	// report whether the attempt holds a slot.
	Take, Renew, Free sharding.Method[Request, bool]
	// Sleep reports whether a step will be woken, so that it need not poll.
	Sleep sharding.Method[SleepRequest, bool]
	// Resize stores a number of slots that overrides Config.Size.
	Resize sharding.Method[int, struct{}]

	cfg    Config
	entity *persistence.Type[slots, slots]
	look   sharding.Method[struct{}, slots]
	store  sharding.Method[slots, struct{}]
}

// New returns the entity type of a limit.
func New(cfg Config) *Type {
	l := &Type{cfg: cfg, entity: persistence.NewState[slots](cfg.Name)}
	l.entity.Mailbox = MaxSlots + 2*MaxQueue // they all call when the entity has moved
	l.entity.CleanRejections = true
	done := func(persistence.Result[slots]) bool { return true }
	l.Take = persistence.HandlePure(l.entity, "take", handledByEntity, done)
	l.Free = persistence.HandlePure(l.entity, "free", handledByEntity, done)
	l.Renew = persistence.Query(l.entity, "renew", func(slots, Request) (bool, error) {
		return false, errors.New("workflow: this query must be handled by the limit's entity")
	})
	l.Sleep = persistence.Query(l.entity, "sleep", func(slots, SleepRequest) (bool, error) {
		return false, errors.New("workflow: this query must be handled by the limit's entity")
	})
	l.look = persistence.Query(l.entity, "look", func(s slots, _ struct{}) (slots, error) { return s, nil })
	none := func(slots) struct{} { return struct{}{} }
	l.store = persistence.Handle(l.entity, "store", func(_, next slots) ([]slots, error) { return []slots{next}, nil }, none)
	l.Resize = persistence.Handle(l.entity, "resize", func(s slots, size int) ([]slots, error) {
		s.Size = &size
		return []slots{s}, nil
	}, none)
	return l
}

// Name returns the name of the entity type.
func (l *Type) Name() string { return l.entity.Name() }

// Definition implements sharding.Entity.
func (l *Type) Definition() *sharding.Definition { return l.checkedDefinition(l.entity.Definition()) }

// CallDefinition implements sharding.Caller.
func (l *Type) CallDefinition() *sharding.Definition {
	return l.checkedDefinition(l.entity.CallDefinition())
}

func (l *Type) checkedDefinition(of *sharding.Definition) *sharding.Definition {
	d := *of
	if l.cfg.Size == nil {
		d.Err = errors.Join(d.Err, errors.New("the size function of a Limit is required"))
	}
	return &d
}

// BindStore implements persistence.Bindable.
func (l *Type) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	d := l.checkedDefinition(l.entity.BindStore(store, o).Definition())
	stored, background := d.New, d.Background
	life, endLife := context.WithCancel(context.Background())
	d.Background = func(ctx context.Context, node sharding.Local) {
		defer endLife()
		background(ctx, node)
	}
	d.New = func() sharding.Behavior { return &limitEntity{limit: l, defs: d.Methods, entity: stored(), life: life} }
	return hostedType{d}
}

// hostedType is a Type on one node.
type hostedType struct{ d *sharding.Definition }

// Definition implements sharding.Entity.
func (l hostedType) Definition() *sharding.Definition { return l.d }
