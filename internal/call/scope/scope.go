// Package scope describes on whose behalf a function of the user runs.
//
// Every place that starts such a function builds a [Scope] with [New], and adds it to the function's context.
// Package sharding reads it for each call that the function sends. A new Scope inherits nothing from its parent
// context.
//
// The parent contexts of all functions on a node have the zero Scope, which rejects every call. A
// place that omits New therefore loses access instead of gaining it. A context without any Scope comes from the
// program itself, for example from main, and belongs to no tenant.
package scope

import (
	"context"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
)

// Scope contains everything that a function passes on to its calls. It is immutable.
type Scope struct {
	access   Access
	invoker  Invoker
	sources  *provenance.Set
	naming   *once.Naming
	commands *atomic.Int32
}

// An Invoker provides the invocation of a function. Handlers create theirs on first use, because most of them
// send no calls.
type Invoker interface {
	// Invocation returns nil if a repeated run of the function cannot be recognized.
	Invocation() *once.Invocation
}

// Invoked returns an Invoker for an existing invocation, which may be nil.
func Invoked(v *once.Invocation) Invoker { return invoked{v} }

type invoked struct{ v *once.Invocation }

// Invocation implements Invoker.
func (i invoked) Invocation() *once.Invocation { return i.v }

// New returns the scope of a function. invoker is nil if the function has no invocation, sources is nil if no
// caller stores its result, and naming is nil if its commands get the default IDs.
func New(access Access, invoker Invoker, sources *provenance.Set, naming *once.Naming) Scope {
	return Scope{access: access, invoker: invoker, sources: sources, naming: naming}
}

// Program returns the scope of code that belongs to no tenant and has no invocation, such as main or a daemon.
func Program() Scope { return New(NoTenant(), nil, nil, nil) }

// Access returns the tenant's part of the scope.
func (s Scope) Access() Access { return s.access }

// Invocation returns the invocation that tracks the function's calls, or nil.
func (s Scope) Invocation() *once.Invocation {
	if s.invoker == nil {
		return nil
	}
	return s.invoker.Invocation()
}

// Sources returns the set that collects the erasable sources of replies, or nil.
func (s Scope) Sources() *provenance.Set { return s.sources }

// Naming returns the rules for the IDs of commands.
func (s Scope) Naming() once.Naming {
	if s.naming == nil {
		return once.Naming{}
	}
	return *s.naming
}

// Aliases returns the field of Naming that every call needs, without copying the others.
func (s Scope) Aliases() once.Aliases {
	if s.naming == nil {
		return ""
	}
	return s.naming.Aliases
}

// Commands returns the counter of the function's commands that may have run, or nil.
func (s Scope) Commands() *atomic.Int32 { return s.commands }

// WithCommands returns a copy of s whose commands are counted in n, unless they are known not to have run.
func (s Scope) WithCommands(n *atomic.Int32) Scope {
	s.commands = n
	return s
}

// WithInvocation returns a copy of s whose calls belong to v, which may be nil.
func (s Scope) WithInvocation(v *once.Invocation) Scope {
	s.invoker = Invoked(v)
	return s
}

// WithSources returns a copy of s whose calls add the sources of their replies to set.
func (s Scope) WithSources(set *provenance.Set) Scope {
	s.sources = set
	return s
}

// WithNaming returns a copy of s with other rules for the IDs of commands.
func (s Scope) WithNaming(n once.Naming) Scope {
	s.naming = &n
	return s
}

// AnyTenant returns a copy of s whose calls are not checked, and do not pass on the tenant.
func (s Scope) AnyTenant() Scope {
	s.access = Access{s.access.Tenant(), lifted}
	return s
}

// Or returns s with its missing parts taken from another scope. The Router of a function uses it for calls with an
// unrelated context, such as context.Background().
func (s Scope) Or(function Scope) Scope {
	s.access = s.access.Or(function.access)
	if function.invoker != nil && s.Invocation() == nil {
		s.invoker = function.invoker
	}
	if s.sources == nil {
		s.sources = function.sources
	}
	return s
}

// Carry returns the context for a call that a function with the scope s sends with ctx; see [Scope.Or].
func (s Scope) Carry(ctx context.Context) context.Context {
	own := From(ctx)
	if carried := own.Or(s); carried != own {
		return With(ctx, carried)
	}
	return ctx
}

// Key is the context key of a Holder.
type Key struct{}

// A Holder is a context with its own scope. It returns itself for Key, so that a lookup does not allocate.
type Holder interface{ Scope() Scope }

// From returns the scope of ctx.
func From(ctx context.Context) Scope {
	if h, ok := ctx.Value(Key{}).(Holder); ok {
		return h.Scope()
	}
	return Program()
}

// With returns a context in which s replaces the scope of ctx.
func With(ctx context.Context, s Scope) context.Context { return &holder{ctx, s} }

type holder struct {
	context.Context //nolint:containedctx // the parent context

	scope Scope
}

// Scope implements Holder.
func (h *holder) Scope() Scope { return h.scope }

// Value implements context.Context.
func (h *holder) Value(key any) any {
	if _, ok := key.(Key); ok {
		return h
	}
	return h.Context.Value(key)
}
