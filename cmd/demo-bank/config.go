package main

import (
	"errors"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/internal/peers"
)

type serveFlags struct {
	Tenants        app.List      `arg:"--tenants,env:HOLDFAST_TENANTS" default:"tenant-a,tenant-b" help:"Values of X-Tenant-Id that are served."`
	TenantsFile    app.Path      `arg:"--tenants-file,env:HOLDFAST_TENANTS_FILE" help:"File with one tenant per line, instead of --tenants. It is reloaded when it changes."`
	APIPeers       app.List      `arg:"--api-peers,env:HOLDFAST_API_PEERS" help:"Addresses of this API on other nodes, such as http://127.0.0.1:9101, which the teller's page uses if its own node fails."`
	RequestTimeout time.Duration `arg:"--request-timeout,env:HOLDFAST_REQUEST_TIMEOUT" default:"10s" help:"Time limit for a request, including all retries."`

	RemittanceDeadline time.Duration `arg:"--remittance-deadline,env:HOLDFAST_REMITTANCE_DEADLINE" default:"1m" help:"A remittance that has not finished after this time is reported."`
	RemittanceAttempts int           `arg:"--remittance-attempts,env:HOLDFAST_REMITTANCE_ATTEMPTS" default:"20" help:"Attempts at one step of a remittance before it waits for an operator."`
	RemittanceBackoff  time.Duration `arg:"--remittance-backoff,env:HOLDFAST_REMITTANCE_BACKOFF" default:"30s" help:"Maximum backoff between attempts."`

	Owners string `arg:"--owners,env:HOLDFAST_OWNERS" help:"For tests: address (host:port) of the registry to which entities report."`
}

// check validates the bank's own flags and reports all problems.
func (c *serveFlags) check(*holdfast.Config) error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, app.Usagef(format, args...)) }
	if len(c.Tenants) == 0 {
		report("--tenants is empty: name at least one")
	}

	for _, t := range c.Tenants {
		if err := checkTenant(t); err != nil {
			report("--tenants: %v", err)
		}
	}

	errs = append(errs, peers.Check(c.APIPeers))
	if err := c.remitConfig(nil, nil).Validate(); err != nil {
		report("--remittance-deadline, --remittance-attempts, --remittance-backoff: %v", err)
	}
	if c.RequestTimeout <= 0 {
		report("--request-timeout is %v: it must be positive", c.RequestTimeout)
	}
	return errors.Join(errs...)
}

// remitConfig returns the configuration for remittances.
func (c *serveFlags) remitConfig(logger *slog.Logger, events bank.RemitEvents) bank.RemitConfig {
	return bank.RemitConfig{
		Deadline: c.RemittanceDeadline, Attempts: c.RemittanceAttempts, Backoff: c.RemittanceBackoff, Logger: logger, Events: events,
	}
}
