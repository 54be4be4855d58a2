package workflow

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
)

// environment returns the environment of the attempt's invocation.
func (a *attempt) environment() once.Environment {
	b := a.x.b
	env, vault := b.invocations, b.vault
	vault.Owner = provenance.Source{Kind: provenance.Workflow, Type: b.name, ID: a.x.a.ID}
	env.Vault, env.Function = vault, once.Function{Kind: a.step.Name, Owner: b.name}
	return env
}

// forcingRetry returns f, or in a strict test a function that fails with once.ErrForced when the Step first
// succeeds. A Step without a remaining attempt is left alone.
func (s *stepRun) forcingRetry(f func(context.Context) (value, error)) func(context.Context) (value, error) {
	if p := s.w.x.b.invocations.Policy; p == nil || p.Strict == nil || s.forced || s.exhausted() {
		return f
	}
	return func(ctx context.Context) (value, error) {
		v, err := f(ctx)
		if err != nil || ctx.Err() != nil || attemptOf(ctx).isHanded() {
			return v, err
		}
		return value{}, once.ErrForced
	}
}
