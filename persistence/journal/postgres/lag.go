package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// minLag is the lag below which a server counts as having CPU time to spare.
	minLag = 50 * time.Millisecond
	// The slack is lagFactor times the lag, because statements and logins need many more time slices than a ping.
	lagFactor = 10
	// maxSlack limits the slack, so that a lost connection is still detected within the default Timeout.
	maxSlack = 8 * time.Second
	// lagMemory is the minimum time for which a slow ping counts. The maximum is twice as long.
	lagMemory = 10 * time.Second
)

// A lagMeter measures a server's lag, which is how much longer a ping has recently taken than the fastest one. A ping
// needs no lock and no disk, so the lag shows how long the server's processes wait for CPU time.
//
// The usual remedy for a silent connection is a new one, but a login costs the server as much as hundreds of appends.
// On a starved server, each login therefore silences more connections, until it does nothing else. To prevent that,
// the time limits that close a connection grow with the lag.
//
// A nil lagMeter reports no lag.
type lagMeter struct {
	mu      sync.Mutex
	fastest time.Duration
	// current is the slowest ping in the period that started at since, and previous is the slowest in the one before.
	current, previous time.Duration
	since             time.Time
}

// record adds the duration of a successful ping.
func (m *lagMeter) record(now time.Time, took time.Duration) {
	if m == nil {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	m.current = max(m.current, took)
	if m.fastest == 0 || took < m.fastest {
		m.fastest = took
	}
}

// slack returns the time to add to a limit that would close a connection. It is zero unless the server lags.
func (m *lagMeter) slack(now time.Time) time.Duration {
	if m == nil {
		return 0
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	lag := max(m.current, m.previous) - m.fastest
	if lag < minLag {
		return 0
	}
	return min(lagFactor*lag, maxSlack)
}

// advance starts a new period if the current one has expired.
func (m *lagMeter) advance(now time.Time) {
	switch age := now.Sub(m.since); {
	case age >= 2*lagMemory:
		m.previous, m.current, m.since = 0, 0, now
	case age >= lagMemory:
		m.previous, m.current, m.since = m.current, 0, m.since.Add(lagMemory)
	}
}

// silenceLimit returns how long a connection may be silent before it may have been lost.
func (c Config) silenceLimit() time.Duration { return answerMargin + c.lag.slack(time.Now()) }

// connectLimit returns the time limit for each stage of opening a connection.
func (c Config) connectLimit() time.Duration { return c.ConnectTimeout + c.lag.slack(time.Now()) }

// isResponsive reports whether the server responds on a connection. If not, the connection is closed.
func (c Config) isResponsive(ctx context.Context, conn *pgx.Conn) bool {
	ctx, cancel := context.WithTimeout(ctx, c.silenceLimit())
	defer cancel()

	started := time.Now()
	if conn.Ping(ctx) != nil {
		return false
	}
	c.lag.record(time.Now(), time.Since(started))
	return true
}
