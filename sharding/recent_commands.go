package sharding

import (
	"errors"
	"maps"
	"sync"
	"time"
)

// An in-memory entity remembers only its latest commands. Ask therefore tells it when the first attempt of a retry was
// sent. If the entity may have forgotten a command since then, an unknown ID proves nothing, and the retry fails.

const (
	// Commands that are no longer among the latest are kept for olderFor, so that a burst whose replies are lost
	// together can be retried. maxOlder covers a full mailbox, and maxOlderReply limits their memory in bytes.
	olderFor      = time.Minute
	maxOlder      = 1024
	maxOlderReply = 1 << 10
	// transitSlack allows for the time that a retry spends in transit, because its age travels as a duration.
	transitSlack = 5 * time.Second
)

var errReplyForgotten = errors.New("the command has run, but the entity has not kept its reply")

// recentCommands has the outcomes of the last commands with an id.
type recentCommands struct {
	// mu protects outcomes, older, forgotten and expiring from expire. Only the entity uses the other fields.
	mu       sync.Mutex
	outcomes map[string]outcome
	// order is a ring with the latest IDs, which move with the state.
	order [128]string
	next  int
	// older lists the IDs that have left order, the oldest first.
	older []string
	// forgotten is when the newest of the forgotten commands has run.
	forgotten time.Time
	// expiring is set while a timer will call expire.
	expiring bool
}

type outcome struct {
	method *MethodDef
	hash   [32]byte
	reply  any
	err    error
	// unread is a reply that only another version of the program can read; err reports that.
	unread []byte
	// added is when the command has run, or has arrived with the state.
	added time.Time
}

func (m *recentCommands) find(id string) (outcome, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.outcomes[id]
	return o, ok
}

func (m *recentCommands) add(id string, o outcome) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o.added = time.Now()
	if m.isFull() {
		m.retire(m.order[m.next], o.added)
	}
	m.order[m.next] = id
	m.next = (m.next + 1) % len(m.order)
	m.outcomes[id] = o
}

// isFull reports whether order has no free entry. m may be nil.
func (m *recentCommands) isFull() bool { return m != nil && m.order[m.next] != "" }

// retire moves an ID to older.
func (m *recentCommands) retire(id string, now time.Time) {
	if o := m.outcomes[id]; o.err == nil {
		if _, _, small := o.method.replies.Copy(customCodec(o.method.codec), o.reply, maxOlderReply); !small {
			o.reply, o.err = nil, &Error{Code: Failed, Err: errReplyForgotten}
			m.outcomes[id] = o
		}
	}
	m.older = append(m.older, id)
	m.trim(now)
}

// expire forgets the older IDs of an entity that may receive no further commands.
func (m *recentCommands) expire() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expiring = false
	m.trim(time.Now())
	if len(m.older) == 0 {
		m.older, m.outcomes = nil, maps.Collect(maps.All(m.outcomes)) // a map does not shrink
	}
}

// trim forgets the older IDs that are too old or do not fit, and schedules the expiry of the others.
func (m *recentCommands) trim(now time.Time) {
	for ; len(m.older) > 0; m.older = m.older[1:] {
		added := m.outcomes[m.older[0]].added
		if now.Sub(added) < olderFor && len(m.older) <= maxOlder {
			break
		}
		m.forgotten = added
		delete(m.outcomes, m.older[0])
	}

	if len(m.older) > 0 && !m.expiring {
		m.expiring = true
		time.AfterFunc(olderFor, m.expire)
	}
}

// mayHaveForgotten reports whether a call with an unknown ID may be the retry of a command that has changed the state.
func (p *plain[S]) mayHaveForgotten(c *Call) bool {
	if c.firstSent.IsZero() || c.Method.ReadOnly {
		return false
	}
	p.recent.mu.Lock()
	defer p.recent.mu.Unlock()
	earliest := c.firstSent.Add(-transitSlack)
	return !earliest.After(p.recent.forgotten) || earliest.UnixNano() <= p.inherited
}
