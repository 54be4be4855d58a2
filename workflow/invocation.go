package workflow

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// environment returns the environment of the attempt's invocation. Like the result of a Step, its records wait for
// an unavailable store, until ctx is done.
func (a *attempt) environment(ctx context.Context) once.Environment {
	b := a.x.hosted
	env, vault := b.invocations, b.vault
	vault.Owner = provenance.Source{Kind: provenance.Workflow, Type: b.name, ID: a.x.activation.ID}
	env.Store, env.Vault = b.intents.PatientIntents(ctx.Done()), patientVault{vault, ctx.Done()}
	env.Function = once.Function{Kind: a.step.Name, Owner: b.name}
	return env
}

// patientVault is a Vault that waits for the store before it calls the function of Record.
type patientVault struct {
	once.Vault

	done <-chan struct{}
}

// Keep implements once.Vault.
func (v patientVault) Keep(ctx context.Context, f func(context.Context) ([]byte, error)) (once.Kept, error) {
	for called := false; ; {
		kept, err := v.Vault.Keep(ctx, func(ctx context.Context) ([]byte, error) {
			called = true
			return f(ctx)
		})
		if called || ctx.Err() != nil || errors.Is(err, journal.ErrRefused) {
			return kept, err
		}
		select {
		case <-v.done:
			return kept, err
		case <-time.After(wakePause):
		}
	}
}

// forcingRetry returns f, or in a strict test a function that fails with once.ErrForced when the Step first
// succeeds. A Step without a remaining attempt is left alone.
func (s *stepRun) forcingRetry(f func(context.Context) (history.Value, error)) func(context.Context) (history.Value, error) {
	if p := s.w.x.hosted.invocations.Policy; p == nil || p.Strict == nil || s.forced || s.isExhausted() {
		return f
	}
	return func(ctx context.Context) (history.Value, error) {
		v, err := f(ctx)
		if err != nil || ctx.Err() != nil || attemptOf(ctx).isHandedOver() {
			return v, err
		}
		return history.Value{}, once.ErrForced
	}
}

// meantOnce states that a retry may receive the earlier reply of a command, whatever has followed it.
func meantOnce(ctx context.Context) context.Context {
	naming := scope.From(ctx).Naming()
	naming.MeantOnce = true
	return scope.With(ctx, scope.From(ctx).WithNaming(naming))
}
