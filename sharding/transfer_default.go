package sharding

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// An in-memory type without a Handoff moves its states and timers with their shard, unless it rebuilds them in OnStart or
// something prevents an exact copy.

var errFlushes = errors.New("it has OnStop, which may have flushed the state elsewhere")

// chooseHandoff sets the Handoff of an in-memory type that has none, and decides whether its timers move.
func (d *Definition) chooseHandoff(state reflect.Type, c Codec, hasOnStop bool) {
	if d.Handoff == "" && !d.hasOnStart {
		d.staysBehind = copyProblem(state, customCodec(c))
		if d.staysBehind == nil && hasOnStop {
			d.staysBehind = errFlushes
		}
		if d.staysBehind == nil {
			d.Handoff, d.transfersByDefault = HandoffTransfer, true
		}
	}

	// OnStart may start the timers again under other names, so a type that has it must ask for their transfer.
	d.transfersTimers = d.transfersTimers || (d.Handoff == HandoffTransfer && !d.hasOnStart)
}

// ChoosesTransfer reports whether the program itself has set [HandoffTransfer].
func (d *Definition) ChoosesTransfer() bool {
	return d.Handoff == HandoffTransfer && !d.transfersByDefault
}

// copyProblem returns why a value of a type cannot be copied exactly to another node, or nil.
func copyProblem(typ reflect.Type, custom roundtrip.Codec) (err error) {
	if custom != nil { // each transfer verifies its result
		defer func() {
			if r := recover(); r != nil {
				err = fmt.Errorf("the Codec panics for the zero state: %v", r)
			}
		}()
		if _, err := roundtrip.Of(typ).Encode(custom, reflect.Zero(typ).Interface(), roundtrip.Transfer); err != nil {
			return err
		}
		return codec.LosesFields("state", typ)
	}

	if path := skippedField(typ, map[reflect.Type]bool{}); path != "" {
		return fmt.Errorf(`state %v would lose its field %s, which has the tag json:"-"`, typ, path)
	}
	return errors.Join(roundtrip.AppendRisk(nil, "state", typ)...)
}

// skippedField returns the path of a field that JSON omits on purpose, or "".
func skippedField(typ reflect.Type, seen map[reflect.Type]bool) string {
	if seen[typ] || codec.IsMessage(typ) {
		return ""
	}
	seen[typ] = true

	switch typ.Kind() { // all other kinds have no fields
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return skippedField(typ.Elem(), seen)
	case reflect.Struct:
		for f := range typ.Fields() {
			if f.Tag.Get("json") == "-" {
				return f.Name
			}
			if path := skippedField(f.Type, seen); path != "" {
				return f.Name + "." + path
			}
		}
	}
	return ""
}

// keepsStateBehind reports whether a moving entity must not take its state along, because it has called Lifetime. The
// state may depend on work that ends with that context, such as a flag that records a subscription.
func (e *entity) keepsStateBehind() bool {
	h, region := e.host, e.host.slot.region
	if !region.def.transfersByDefault || !e.hasExtras {
		return false
	}

	h.slot.mu.Lock()
	x := h.extras[e]
	stays := x != nil && x.lifetime != nil && h.prepareTransfer()
	h.slot.unlock()

	if stays && !region.warnedOfLifetime.Swap(true) {
		region.regions.cfg.Logger.Warn("a move has reset an entity that uses Lifetime: set the type's Handoff to choose whether its state moves",
			slog.String("entity_type", region.def.Name), slog.String("entity_id", e.id))
	}
	return stays
}
