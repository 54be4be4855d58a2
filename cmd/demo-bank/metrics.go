package main

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
)

// bankMetricsPath is the path of the bank's own metrics on the management port.
const bankMetricsPath = "/metrics/bank"

// remitMetrics returns the hooks that update this node's remittance metrics, and a handler that serves them.
func remitMetrics() (bank.RemitEvents, http.Handler) {
	registry := prometheus.NewRegistry()
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "bank_" + name, Help: help}, labels)
		registry.MustRegister(c)
		return c
	}
	gauge := func(name, help string) prometheus.Gauge {
		g := prometheus.NewGauge(prometheus.GaugeOpts{Name: "bank_" + name, Help: help})
		registry.MustRegister(g)
		return g
	}
	ended := counter("remittances_ended_total", "Remittances that are over, by status and the reason of a failure.", "status", "reason")
	tried := counter("remittance_attempts_failed_total", "Attempts at a remittance that failed and are made again.", "status")
	overdue := counter("remittances_overdue_total", "Remittances that were not over at their deadline.", "status")
	stuck := counter("remittances_stuck_total", "Remittances that were given up until an operator resolves them.", "status")
	active := gauge("remittances_active", "Remittances that this node works on.")
	flying := gauge("money_in_flight", "Money that has left one account and reached none, of the remittances that this node works on.")
	took := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "bank_remittance_seconds", Help: "From the request to the end of a remittance.",
		Buckets: []float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300},
	})
	registry.MustRegister(took)
	return remitEvents{ended, tried, overdue, stuck, active, flying, took}, promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// remitEvents implements bank.RemitEvents with Prometheus metrics.
type remitEvents struct {
	ended, tried, overdue, stuck *prometheus.CounterVec
	active, flying               prometheus.Gauge
	took                         prometheus.Histogram
}

func (e remitEvents) Ended(s bank.Stage, reason string, d time.Duration) {
	e.ended.WithLabelValues(string(s), reason).Inc()
	e.took.Observe(d.Seconds())
}

func (e remitEvents) Tried(s bank.Stage)   { e.tried.WithLabelValues(string(s)).Inc() }
func (e remitEvents) Overdue(s bank.Stage) { e.overdue.WithLabelValues(string(s)).Inc() }
func (e remitEvents) Stuck(s bank.Stage)   { e.stuck.WithLabelValues(string(s)).Inc() }
func (e remitEvents) Active(n int64)       { e.active.Add(float64(n)) }
func (e remitEvents) InFlight(n int64)     { e.flying.Add(float64(n)) }
