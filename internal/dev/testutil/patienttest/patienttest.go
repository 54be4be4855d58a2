// Package patienttest has the settings for test nodes that run in real time. With them, a stalled machine
// causes no election, no expired session and no shutdown timeout. Tests of those events use virtual time.
package patienttest

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
)

// Timing returns timeouts that tolerate stalls of several seconds.
func Timing() cluster.Timing {
	return cluster.Timing{Heartbeat: 10 * time.Second, SessionTTL: time.Minute, StableAfter: 2 * time.Minute}
}

// Shutdown returns a configuration that allows a minute for each phase.
func Shutdown() coordinatedshutdown.Config {
	cfg := coordinatedshutdown.Config{Deadline: time.Hour}
	for _, p := range coordinatedshutdown.Standard() {
		cfg.Phases = append(cfg.Phases, coordinatedshutdown.Phase{Name: p.Name, Timeout: time.Minute})
	}
	return cfg
}
