package once

import (
	"context"
	"log/slog"
	"reflect"
)

// garbledKey identifies the warning about one Go type. It omits the function's name, because the name of a Step may
// differ in each workflow.
type garbledKey struct {
	kind, owner string
	typ         reflect.Type
}

// WarnGarbled logs the error of check, which reports whether the encoding damages a value that owner stores. After one
// warning about the value's type, it no longer calls check. p may be nil.
func (p *Policy) WarnGarbled(ctx context.Context, log *slog.Logger, owner Function, value any, check func(any) error) {
	if p == nil || log == nil || p.warnings.Load() >= maxWarnings {
		return
	}
	key := garbledKey{owner.Kind, owner.Owner, reflect.TypeOf(value)}
	if _, warned := p.warned.Load(key); warned {
		return
	}

	err := check(value)
	if err == nil {
		return
	}
	if _, warned := p.warned.LoadOrStore(key, nil); !warned {
		p.warnings.Add(1)
		log.WarnContext(ctx, "stored value is changed by its encoding",
			slog.String("function", owner.String()), slog.Any("error", err))
	}
}

// WarnGarbled is [Policy.WarnGarbled] for a result of Record.
func (v *Invocation) WarnGarbled(ctx context.Context, value any, check func(any) error) {
	v.mu.Lock()
	env := v.env
	v.mu.Unlock()
	env.Policy.WarnGarbled(ctx, env.Log, env.Function, value, check)
}
