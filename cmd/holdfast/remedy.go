package main

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
)

// remedy has the flags of a command that may run the program's code or discard its work.
type remedy struct {
	Reason string `placeholder:"TEXT" help:"Why the operation is needed. The node logs it. Required, except with --dry-run."`

	Order order `embed:""`
}

func (r remedy) requireReason() error {
	if strings.TrimSpace(r.Reason) == "" && !r.Order.DryRun {
		return usagef("--reason is required")
	}
	return nil
}

// apply sends a remedy and prints its result. same is the flag that is required to repeat the command safely,
// if there is one.
func (r remedy) apply(e *environment, path string, q httpapi.Remedy, same string) error {
	if err := r.requireReason(); err != nil {
		return err
	}
	q.Reason = strings.TrimSpace(r.Reason)
	raw, err := r.Order.ask(e, request{method: http.MethodPost, path: path, body: q, same: same})
	switch p, responded := errors.AsType[*httpapi.Problem](err); {
	case responded && p.Code == "rerun-failed":
		return errors.New(p.Detail)
	case responded && p.MayHaveRun:
		return fmt.Errorf("%w%s", err, request{order: true, same: same}.uncertaintyNote())
	case err != nil:
		return asUsage(err)
	}
	return r.Order.print(e, raw)
}
