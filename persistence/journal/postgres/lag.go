package postgres

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// minLag is the delay below which a ping counts as prompt.
	minLag = 50 * time.Millisecond
	// The lag is derived from the latest lagSamples pings, unless they are older than lagMemory.
	lagSamples, lagMemory = 6, 20 * time.Second
	// The slack is slackFactor times the lag, because statements and logins need many more time slices than a ping.
	// maxSlack ensures that a lost connection is still detected within the default Timeout.
	slackFactor, maxSlack = 10, 8 * time.Second
	// A ping may take pingFactor times the lag, but at most maxPing.
	pingFactor, maxPing = 3, 2 * answerMargin
	// lagWarningInterval is the minimum time between two warnings about the lag.
	lagWarningInterval = 10 * time.Minute
)

// A lagMeter measures a server's lag, which is the difference between its slowest and its fastest recent ping. A ping
// needs no lock and no disk, so the lag shows how long the server's processes wait for CPU time. An unsteady
// network looks the same.
//
// The usual remedy for a silent connection is a new one, but a login costs the server as much as hundreds of appends.
// On a starved server, each login therefore silences more connections, until it does nothing else. To prevent that,
// the time limits that close a connection grow with the lag.
//
// A nil lagMeter reports no lag.
type lagMeter struct {
	mu    sync.Mutex
	pings [lagSamples]ping
	// next is the index of the oldest ping.
	next int
	// warnedAt is the time of the latest warning.
	warnedAt time.Time
}

// ping records when a ping finished, and how long it took.
type ping struct {
	at   time.Time
	took time.Duration
}

// isSeparateFrom reports whether one of the pings had finished when the other started.
func (p ping) isSeparateFrom(other ping) bool {
	return other.at.Sub(p.at) >= other.took || p.at.Sub(other.at) >= p.took
}

// A lagReading summarizes the recent pings. It is zero unless two slow pings have followed each other. One ping, or
// several concurrent ones, may be slow because of a lost packet or a single pause.
type lagReading struct {
	// fastest is the duration of the fastest ping, and lag is how much longer the slowest one took.
	fastest, lag time.Duration
}

// record adds the duration of a successful ping.
func (m *lagMeter) record(now time.Time, took time.Duration) {
	if m == nil {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.pings[m.next] = ping{now, took}
	m.next = (m.next + 1) % lagSamples
}

// measure summarizes the pings that are recent at now.
func (m *lagMeter) measure(now time.Time) lagReading {
	if m == nil {
		return lagReading{}
	}

	m.mu.Lock()
	pings := m.pings
	m.mu.Unlock()
	recent := slices.DeleteFunc(pings[:], func(p ping) bool { return now.Sub(p.at) >= lagMemory })
	if len(recent) == 0 {
		return lagReading{}
	}

	slices.SortFunc(recent, func(a, b ping) int { return cmp.Compare(b.took, a.took) })
	slowest, fastest := recent[0].took, recent[len(recent)-1].took
	for i, p := range recent {
		if p.took-fastest >= minLag && slices.ContainsFunc(recent[:i], p.isSeparateFrom) {
			return lagReading{fastest: fastest, lag: slowest - fastest}
		}
	}
	return lagReading{}
}

// slack returns the additional time for work whose interruption would close a connection.
func (m *lagMeter) slack(now time.Time) time.Duration {
	return min(slackFactor*m.measure(now).lag, maxSlack)
}

// warn logs the lag if it is large enough to delay the detection of a lost connection.
func (m *lagMeter) warn(ctx context.Context, log *slog.Logger, now time.Time) {
	slack := m.slack(now)
	if slack <= answerMargin {
		return
	}

	m.mu.Lock()
	due := now.Sub(m.warnedAt) >= lagWarningInterval
	if due {
		m.warnedAt = now
	}
	m.mu.Unlock()
	if due {
		log.WarnContext(ctx, "journal round trips are unsteady, so calls can take longer to fail: check the server's CPU and the network",
			slog.Duration("wait", slack))
	}
}

// CPULag returns how long the server has recently taken to respond to some empty statements, if it has responded to others
// promptly. That indicates a lack of CPU time. Otherwise it returns zero. Nodes use it to distinguish an overloaded store from
// a slow one.
func (s *Store) CPULag() time.Duration {
	if r := s.cfg.lag.measure(time.Now()); r.fastest < minLag { // otherwise a slow network may be the cause
		return r.lag
	}
	return 0
}

// silenceLimit returns how long a statement may be silent before its connection may have been lost.
func (c Config) silenceLimit() time.Duration { return max(answerMargin, c.lag.slack(time.Now())) }

// connectLimit returns the time limit for each stage of opening a connection.
func (c Config) connectLimit() time.Duration { return c.ConnectTimeout + c.lag.slack(time.Now()) }

// isResponsive reports whether the server responds on a connection. If not, the connection is closed.
func (c Config) isResponsive(ctx context.Context, conn *pgx.Conn) bool {
	started := time.Now()
	lag := c.lag.measure(started).lag
	ctx, cancel := context.WithTimeout(ctx, min(max(answerMargin, pingFactor*lag), maxPing))
	defer cancel()

	if conn.Ping(ctx) != nil {
		return false
	}

	now := time.Now()
	c.lag.record(now, now.Sub(started))
	c.lag.warn(ctx, c.Logger, now)
	return true
}
