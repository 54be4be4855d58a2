package app

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
)

// shardOwners tracks the owner of each shard. It follows the events of all nodes, because any of
// them may die.
type shardOwners struct {
	mu     sync.Mutex
	owners map[string]ownership // by type/shard
	// quiet holds the unresponsive nodes. The value is true once that has been reported.
	quiet map[string]bool
}

// ownership is the current and the previous owner of a shard.
type ownership struct {
	owner, before     string
	generation, index uint64
	since             time.Time
}

func newShardOwners() *shardOwners {
	return &shardOwners{owners: map[string]ownership{}, quiet: map[string]bool{}}
}

// follow reads the events of one node, and reconnects until ctx is done.
func (n *shardOwners) follow(ctx context.Context, management string) {
	for ctx.Err() == nil {
		n.readEvents(ctx, management)
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// readEvents processes events until the node's stream is closed.
func (n *shardOwners) readEvents(ctx context.Context, management string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+management+"/cluster/domain-events?type="+string(httpapi.ShardsChanged), nil)
	if err != nil {
		return
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return // the node is starting or has exited
	}
	defer resp.Body.Close() //nolint:errcheck // the stream is only read

	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 4<<20)
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		var e httpapi.Event
		if ok && json.Unmarshal([]byte(data), &e) == nil {
			n.applyEvent(e)
		}
	}
}

func (n *shardOwners) applyEvent(e httpapi.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, row := range e.Shards {
		key := fmt.Sprintf("%s/%d", row.Type, row.Shard)
		was := n.owners[key]
		old := cmp.Or(cmp.Compare(e.Generation, was.generation), cmp.Compare(e.Index, was.index)) < 0
		if row.Owner == "" || string(row.Owner) == was.owner || old {
			continue
		}
		n.owners[key] = ownership{owner: string(row.Owner), before: was.owner, generation: e.Generation, index: e.Index, since: e.At}
	}
}

// countMoved counts the shards that other nodes have taken over since a node exited, and those that are
// left. last is the time of the latest move. Shards of a restarted node with the same name are not
// counted.
func (n *shardOwners) countMoved(name string, ended time.Time) (moved, left int, last time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, o := range n.owners {
		switch {
		case strings.HasPrefix(o.owner, name+".") && o.since.Before(ended):
			left++
		case strings.HasPrefix(o.before, name+".") && o.since.After(ended.Add(-silence)): // the exit may be noticed late
			moved++
			if o.since.After(last) {
				last = o.since
			}
		}
	}
	return moved, left, last
}

// trackSilence marks a node as unresponsive if report is false. Otherwise it returns true, once, if the
// node is still unresponsive.
func (n *shardOwners) trackSilence(name string, report bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	reported, quiet := n.quiet[name]
	if !report {
		n.quiet[name] = false
		return false
	}
	if !quiet || reported {
		return false
	}
	n.quiet[name] = true
	return true
}

// markResponsive marks a node as responsive, and returns true if it had been reported as unresponsive.
func (n *shardOwners) markResponsive(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	reported := n.quiet[name]
	delete(n.quiet, name)
	return reported
}
