package telemetry

import "time"

// Expiry is the progress of a node's sweep, which deletes the idle entities or finished workflows of one type.
type Expiry struct {
	Type string
	// Expired is the number of histories that the node has deleted since it started.
	Expired uint64
	// Postponed is the number of entities that could not be checked or deleted, and will be tried again.
	Postponed int
	// Lag is how long the oldest event that the sweep has not passed has been due.
	Lag time.Duration
}

func expiryMetric(name string, expiries func() []Expiry, out emit) {
	if expiries == nil {
		return
	}
	for _, e := range expiries() {
		values := map[string]float64{expiryExpired: float64(e.Expired), expiryPostponed: float64(e.Postponed), expiryLag: e.Lag.Seconds()}
		out(values[name], attrType, e.Type)
	}
}
