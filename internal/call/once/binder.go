package once

import (
	"context"
	"reflect"
)

// Carry adds the invocation and the tenant of a function to the context of one of its calls.
type Carry func(context.Context) context.Context

// A Binder is embedded in a router that can be bound to a function without changing its type. It adds no
// exported method to the router.
type Binder struct {
	router any
	bind   func(Carry) any
}

// NewBinder returns the Binder of a router. bind must return a copy that applies the Carry to every call.
func NewBinder(router any, bind func(Carry) any) Binder { return Binder{router, bind} }

func (b *Binder) binder() *Binder { return b }

// Bind returns a copy of a router that applies carry to every call, or nil if the router has no Binder.
// A type that only embeds such a router has none.
func Bind(router any, carry Carry) any {
	if r, ok := router.(interface{ binder() *Binder }); ok && reflect.TypeOf(router) == reflect.TypeOf(r.binder().router) {
		return r.binder().bind(carry)
	}
	return nil
}
