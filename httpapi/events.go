package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// EventType is the type of a cluster event.
type EventType string

// Event types. Member and leader events have the same names as in Akka.
const (
	MemberJoined  EventType = "MemberJoined"
	MemberUp      EventType = "MemberUp"
	MemberLeft    EventType = "MemberLeft" // it is leaving
	MemberExited  EventType = "MemberExited"
	MemberDowned  EventType = "MemberDowned"
	MemberRemoved EventType = "MemberRemoved"
	LeaderChanged EventType = "LeaderChanged"
	// ShardsChanged reports the rows of the shard table that were changed by one update.
	ShardsChanged EventType = "ShardsChanged"
	// TableReset means that the node has reloaded the cluster's whole table of members
	// and shard owners. A reader should discard any shard state that it read before this
	// event.
	TableReset EventType = "TableReset"
)

// eventGroups returns the filter names that stand for several types.
func eventGroups() map[string][]EventType {
	members := []EventType{MemberJoined, MemberUp, MemberLeft, MemberExited, MemberDowned, MemberRemoved}
	all := slices.Concat(members, []EventType{LeaderChanged, ShardsChanged, TableReset})
	return map[string][]EventType{
		"memberevent": members, "shardevent": {ShardsChanged, TableReset}, "clusterdomainevent": all,
	}
}

// maxFilter is the maximum number of types in a filter.
const maxFilter = 32

// parseEventTypes parses the values of ?type=, which are case-insensitive and may be
// comma-separated. Without values, it returns all types.
func parseEventTypes(values []string) (map[EventType]bool, error) {
	groups := eventGroups()
	all := groups["clusterdomainevent"]
	want := map[EventType]bool{}
	if len(values) == 0 {
		values = []string{"ClusterDomainEvent"}
	}

	n := 0
	for _, value := range values {
		for name := range strings.SplitSeq(value, ",") {
			n++
			if n > maxFilter {
				return nil, &Problem{Status: 400, Code: "types-too-many", Field: "type", Detail: fmt.Sprintf("at most %d types are allowed", maxFilter)}
			}
			found := groups[strings.ToLower(name)]
			for _, t := range all {
				if strings.EqualFold(string(t), name) {
					found = []EventType{t}
				}
			}

			if found == nil {
				var known []string
				for _, t := range all {
					known = append(known, string(t))
				}
				return nil, &Problem{
					Status: 400, Code: "type-unknown", Field: "type",
					Detail: fmt.Sprintf("there is no event type %.100q: use %s, or MemberEvent, ShardEvent, ClusterDomainEvent", name, strings.Join(known, ", ")),
				}
			}

			for _, t := range found {
				want[t] = true
			}
		}
	}
	return want, nil
}

// Event is a change in the cluster, as observed by this node.
type Event struct {
	Type EventType `json:"type"`
	// Generation and Index identify the version of the cluster's table that contains the
	// change. A LeaderChanged event does not change the table, so it carries the latest
	// version that this node knows.
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
	// At is when this node observed the change.
	At time.Time `json:"at"`
	// Initial is set if the event describes the state when the stream started.
	Initial bool          `json:"initial,omitempty"`
	Member  *EventMember  `json:"member,omitempty"`
	Leader  member.NodeID `json:"leader,omitempty"`
	Shards  []EventShard  `json:"shards,omitempty"`
}

// EventMember is the member of an [Event].
type EventMember struct {
	ID         member.NodeID `json:"id"`
	Addr       string        `json:"addr"`
	Status     string        `json:"status"`
	Zone       string        `json:"zone"`
	Roles      []string      `json:"roles"`
	AppVersion string        `json:"appVersion"`
}

// EventShard is a changed row of an [Event].
type EventShard struct {
	Type  string        `json:"type"`
	Shard int           `json:"shard"`
	State string        `json:"state"`
	Owner member.NodeID `json:"owner"`
	To    member.NodeID `json:"to"`
	Epoch uint64        `json:"epoch"`
}

// EventsConfig configures [Events].
//
// Internal to Holdfast: it can change in any release.
type EventsConfig struct {
	// Buffer is the maximum number of events queued for one reader. A reader whose buffer overflows
	// is dropped. Defaults to 128.
	Buffer int
	// Readers is the maximum number of concurrent readers. Defaults to 64.
	Readers int
	// Heartbeat is the interval at which a keep-alive comment is sent on a stream that has no
	// events. Defaults to 10 s.
	Heartbeat time.Duration
	// WriteTimeout limits each write to a reader. Defaults to 10 s.
	WriteTimeout time.Duration
}

// Events broadcasts cluster changes to the readers of GET /cluster/domain-events. The
// node reports each update of the cluster's table by calling Reset or Changed, and must
// report the updates in order. A slow reader never blocks any method.
type Events struct {
	conf EventsConfig

	mu         sync.Mutex
	generation uint64
	index      uint64
	leader     member.NodeID
	members    map[member.NodeID]member.Member
	readers    map[*reader]struct{}
	dropped    uint64
	closed     bool
}

// reader is a subscription to some event types.
type reader struct {
	want        map[EventType]bool
	events      chan Event
	closed      chan struct{} // closed by Events.closeReader
	closeReason error         // set before the channel is closed
}

// Reasons for closing a stream.
var (
	errSlowReader = errors.New("the reader was too slow")
	errClosing    = errors.New("the node is shutting down")
)

// NewEvents returns an Events, or an error if c is invalid.
//
// Internal to Holdfast: it can change in any release.
func NewEvents(c EventsConfig) (*Events, error) {
	if c.Buffer < 0 || c.Readers < 0 || c.Heartbeat < 0 || c.WriteTimeout < 0 {
		return nil, errors.New("httpapi: EventsConfig has a negative value: use a positive one, or 0 for the default")
	}
	c.Buffer, c.Readers = cmp.Or(c.Buffer, 128), cmp.Or(c.Readers, 64)
	c.Heartbeat, c.WriteTimeout = cmp.Or(c.Heartbeat, 10*time.Second), cmp.Or(c.WriteTimeout, 10*time.Second)
	return &Events{conf: c, members: map[member.NodeID]member.Member{}, readers: map[*reader]struct{}{}}, nil
}

// Dropped returns the number of readers that were dropped for being too slow.
func (e *Events) Dropped() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.dropped
}

// Readers returns the current number of readers.
func (e *Events) Readers() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.readers)
}

// Reset records that the node has loaded a complete table.
func (e *Events) Reset(generation, index uint64, members []member.Member) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.generation, e.index = generation, index
	if generation > 0 {
		e.publish(e.newEvent(TableReset))
	}

	present := map[member.NodeID]bool{}
	for _, m := range members {
		present[m.ID] = true
	}
	for _, id := range slices.Sorted(maps.Keys(e.members)) {
		if !present[id] {
			gone := e.members[id]
			gone.Status = member.Removed
			e.updateMember(gone)
		}
	}

	for _, m := range members {
		e.updateMember(m)
	}
}

// Changed publishes the changes made by one update of the cluster's table.
func (e *Events) Changed(index uint64, members []member.Member, shards []placement.Change) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.index = index
	for _, m := range members {
		e.updateMember(m)
	}
	if len(shards) == 0 || !e.hasReaderFor(ShardsChanged) {
		return
	}
	ev := e.newEvent(ShardsChanged)
	ev.Shards = make([]EventShard, len(shards))
	for i, c := range shards {
		ev.Shards[i] = EventShard{c.Type, c.Shard, c.Row.State.String(), c.Row.Owner, c.Row.To, c.Row.Epoch}
	}
	e.publish(ev)
}

// Leader publishes the leader known to this node. It does nothing if the leader is unchanged.
func (e *Events) Leader(id member.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leader == id {
		return
	}
	e.leader = id
	ev := e.newEvent(LeaderChanged)
	ev.Leader = id
	e.publish(ev)
}

// Close closes all streams and rejects new ones.
func (e *Events) Close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	for r := range e.readers {
		e.closeReader(r, errClosing)
	}
}

// The following methods, except subscribe and unsubscribe, require e.mu to be held.

func (e *Events) newEvent(t EventType) Event {
	return Event{Type: t, Generation: e.generation, Index: e.index, At: time.Now().UTC().Truncate(time.Millisecond)}
}

// updateMember records m, and publishes an event if its status has changed.
func (e *Events) updateMember(m member.Member) {
	before, had := e.members[m.ID]
	if m.Status == member.Removed {
		delete(e.members, m.ID)
	} else {
		e.members[m.ID] = m
	}
	if (had && before.Status == m.Status) || (!had && m.Status == member.Removed) {
		return
	}
	e.publish(e.memberEvent(m))
}

func (e *Events) memberEvent(m member.Member) Event {
	var t EventType
	switch m.Status {
	case member.Joining:
		t = MemberJoined
	case member.Up:
		t = MemberUp
	case member.Leaving:
		t = MemberLeft
	case member.Exiting:
		t = MemberExited
	case member.Down:
		t = MemberDowned
	case member.Removed:
		t = MemberRemoved
	}

	ev := e.newEvent(t)
	ev.Member = &EventMember{m.ID, m.Addr, m.Status.String(), m.Zone, append([]string{}, m.Roles...), m.AppVersion}
	return ev
}

func (e *Events) hasReaderFor(t EventType) bool {
	for r := range e.readers {
		if r.want[t] {
			return true
		}
	}
	return false
}

func (e *Events) publish(ev Event) {
	for r := range e.readers {
		if !r.want[ev.Type] {
			continue
		}
		select {
		case r.events <- ev:
		default:
			e.dropped++
			e.closeReader(r, errSlowReader)
		}
	}
}

func (e *Events) closeReader(r *reader, why error) {
	delete(e.readers, r)
	r.closeReason = why
	close(r.closed)
}

// subscribe adds a reader, and returns events that describe the current state.
func (e *Events) subscribe(want map[EventType]bool) (*reader, []Event, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.closed:
		return nil, nil, &Problem{Status: 503, Code: "shutting-down", Detail: errClosing.Error(), Retryable: true}
	case len(e.readers) >= e.conf.Readers:
		return nil, nil, &Problem{Status: 503, Code: "readers-too-many", Detail: fmt.Sprintf("the limit of %d event readers has been reached", e.conf.Readers), Retryable: true}
	}

	r := &reader{want: want, events: make(chan Event, e.conf.Buffer), closed: make(chan struct{})}
	e.readers[r] = struct{}{}
	var initial []Event
	for _, id := range slices.SortedFunc(maps.Keys(e.members), func(a, b member.NodeID) int { return member.CompareAge(e.members[a], e.members[b]) }) {
		initial = append(initial, e.memberEvent(e.members[id]))
	}

	if e.leader != "" {
		ev := e.newEvent(LeaderChanged)
		ev.Leader = e.leader
		initial = append(initial, ev)
	}

	initial = slices.DeleteFunc(initial, func(ev Event) bool { return !want[ev.Type] })
	for i := range initial {
		initial[i].Initial = true
	}
	return r, initial, nil
}

// unsubscribe removes a reader whose stream is closed.
func (e *Events) unsubscribe(r *reader) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.readers, r)
}
