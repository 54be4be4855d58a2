package admission

// A Holder stores the gate of a node. Public types embed it under an unexported alias, so
// that other packages can find the gate although it is not part of their API.
type Holder struct{ gate *Gate }

func (h *Holder) holder() *Holder { return h }

// An Owner is a pointer to a struct that embeds a [Holder].
type Owner interface{ holder() *Holder }

// Attach makes g the gate of owner. It must be called before owner is shared.
func Attach(owner Owner, g *Gate) { owner.holder().gate = g }

// Of returns the gate that is attached to owner. An entity type that is bound without a node has
// no owner or no attached gate, and gets a new one.
func Of[T any, P interface {
	*T
	Owner
}](owner P) *Gate {
	if owner == nil || owner.holder().gate == nil {
		return &Gate{}
	}
	return owner.holder().gate
}
