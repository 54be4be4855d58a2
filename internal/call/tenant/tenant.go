// Package tenant decides which entities the work of a tenant may call. It is the only implementation of
// that rule. Package sharding applies it to every call, and carries the tenant to the called entity.
//
// # Model
//
// The ID of a tenant's entity starts with the tenant's prefix, such as "acme/". Package api adds a [Scope] to
// the context of each request. The scope travels with the calls that the request causes, and workflows
// store it.
//
//	                                    default mode                     strict mode
//	ID with the scope's prefix          allowed                          allowed
//	ID without a prefix                 allowed                          rejected
//	ID with another prefix              rejected if its type is listed   rejected
//	work without a scope                unrestricted                     confined to its entity's prefix
//
// The default mode keeps programs working that call shared entities. It rejects only what is certain to
// belong to another tenant. It cannot confine reminders and reactions, because a slash in an ID does not show
// that a program has tenants.
package tenant

import (
	"context"
	"strings"
)

// Scope is a tenant's prefix, followed by the entity types whose routes are scoped by tenant. Each type ends
// with a newline. The types are included because a node without routes does not know them. The empty Scope has
// no tenant. This format is sent to other nodes and stored by workflows.
type Scope string

// Prefix returns the start of the IDs of a tenant's entities.
func Prefix(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "%", "%25"), "/", "%2F") + "/"
}

// Types encodes a list of entity types for New.
func Types(names []string) string {
	var list strings.Builder
	for _, name := range names {
		list.WriteString(name + "\n")
	}
	return list.String()
}

// New returns the scope of a tenant. types is the result of Types.
func New(name, types string) Scope { return Scope(Prefix(name) + types) }

// Owner returns the scope of the tenant whose prefix an ID has.
func Owner(id string) Scope { return Scope(id[:strings.IndexByte(id, '/')+1]) }

// Name returns the name of the tenant, or "".
func (s Scope) Name() string {
	name := strings.TrimSuffix(string(Owner(string(s))), "/")
	return strings.ReplaceAll(strings.ReplaceAll(name, "%2F", "/"), "%25", "%")
}

// Allows reports whether work with the scope may call an entity.
func (s Scope) Allows(entityType, id string, strict bool) bool {
	own := Owner(string(s))
	switch other := Owner(id); {
	case own == "" || own == other:
		return true
	case strict:
		return false
	case other == "":
		return true
	}
	for listed := range strings.SplitSeq(string(s[len(own):]), "\n") {
		if listed == entityType {
			return false
		}
	}
	return true
}

// Key is the context key of a *Scope, or of the result of Any.
type Key struct{}

// lifted is a scope that is not enforced.
type lifted struct{ Scope }

// With returns a context with a scope, which replaces any scope in ctx.
func With(ctx context.Context, s Scope) context.Context { return context.WithValue(ctx, Key{}, &s) }

// Any returns a context whose calls are not checked, and do not pass on its scope.
func Any(ctx context.Context) context.Context { return context.WithValue(ctx, Key{}, lifted{Of(ctx)}) }

// Of returns the scope of ctx, even if Any has lifted it.
func Of(ctx context.Context) Scope {
	switch v := ctx.Value(Key{}).(type) {
	case *Scope:
		return *v
	case lifted:
		return v.Scope
	}
	return ""
}

// Enforced returns the scope that applies to the calls of ctx.
func Enforced(ctx context.Context) Scope {
	if s, ok := ctx.Value(Key{}).(*Scope); ok {
		return *s
	}
	return ""
}

// Within returns the scope for a call that work with the scope s makes with ctx. It is s even if ctx is
// unrelated to that work, unless ctx comes from Any.
func (s Scope) Within(ctx context.Context) Scope {
	if _, ok := ctx.Value(Key{}).(lifted); ok {
		return ""
	}
	return s
}

// Carry returns ctx with the scope s, unless ctx already has a scope or comes from Any.
func (s Scope) Carry(ctx context.Context) context.Context {
	if s.Within(ctx) == "" || Of(ctx) != "" {
		return ctx
	}
	return With(ctx, s)
}

type strictKey struct{}

// Strict marks the parent of all contexts of a node in strict mode.
func Strict(ctx context.Context) context.Context { return context.WithValue(ctx, strictKey{}, true) }

// IsStrict reports whether ctx belongs to a node in strict mode.
func IsStrict(ctx context.Context) bool { return ctx.Value(strictKey{}) != nil }

// ForEntity returns the context for work that no request has started, and that belongs to an entity.
func ForEntity(ctx context.Context, id string) context.Context {
	if !IsStrict(ctx) {
		return ctx
	}
	return With(ctx, Owner(id))
}

// Stamper is implemented by a request that stores its caller's scope, and may be a step of a transaction.
type Stamper interface {
	// Stamp returns the request with the scope.
	Stamp(ctx context.Context, s Scope) any
}

// Stamp adds the scope of a transaction's caller to the request of a step for the entity with the given ID,
// if the request is a Stamper.
func Stamp(ctx context.Context, id string, request any) any {
	q, ok := request.(Stamper)
	if !ok {
		return request
	}
	s := Of(ctx)
	if Owner(string(s)) != Owner(id) {
		// In strict mode, the caller has no scope, and s belongs to an earlier entity of the transaction.
		s = Of(ForEntity(ctx, id))
	}
	return q.Stamp(ctx, s)
}
