//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// accounts is how many there are: one in each shard.
	accounts = fleet.Shards
	// attemptTimeout bounds one request; a node answers within its request timeout.
	attemptTimeout = 3 * time.Second
	// retryPause is the pause between two attempts.
	retryPause = 10 * time.Millisecond
	// lightLoad is deposits a second while members are killed and cut off, and
	// busyLoad while nodes are replaced in order.
	lightLoad, busyLoad = 100, 250
	// watchPause is between two deposits into a shard that is watched, when the first
	// is answered sooner.
	watchPause = 10 * time.Millisecond
)

// accountOf returns the account number of each shard.
var accountOf = sync.OnceValue(func() []string { //nolint:gochecknoglobals // a constant
	found := make([]string, accounts)
	for n, missing := 0, accounts; missing > 0; n++ {
		no := strconv.Itoa(n)
		if s := sharding.ShardOf(load.DefaultTenant+"/"+no, accounts); found[s] == "" {
			found[s] = no
			missing--
		}
	}
	return found
})

// newClient returns a load of deposits that sends nothing by itself yet, of which Run sends
// rate a second. It connects by dial, nil for this program's own network.
func newClient(f *fleet.Fleet, rate int, dial func(ctx context.Context, network, addr string) (net.Conn, error)) (*load.Load, error) {
	return load.New(load.Config{
		Target: f, Only: load.Deposit, Rate: rate, Accounts: accounts, Timeout: attemptTimeout, Connections: load.KeepAlive, Dial: dial,
	})
}

// traffic is a load under way.
type traffic struct {
	*load.Load

	end func() []load.Record
}

// startLoad sends rate deposits a second into any accounts until its end is called.
func startLoad(ctx context.Context, f *fleet.Fleet, rate int) (traffic, error) {
	l, err := newClient(f, rate, nil)
	if err != nil {
		return traffic{}, err
	}
	return traffic{l, l.Start(ctx)}, nil
}

// startWatch sends deposits into each of some shards until its end is called, one after
// the other: what one of them had to wait for is seen once, and a slow machine is
// not asked for more than it can do.
func startWatch(ctx context.Context, f *fleet.Fleet, shards []int) (traffic, error) {
	l, err := newClient(f, lightLoad, nil)
	if err != nil {
		return traffic{}, err
	}
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { l.Follow(ctx) })
	for _, shard := range shards {
		wg.Go(func() {
			tick := time.NewTicker(watchPause)
			defer tick.Stop()
			for ctx.Err() == nil {
				l.Deposit(context.WithoutCancel(ctx), accountOf()[shard], "", chaos.Endpoint{})
				select {
				case <-tick.C:
				case <-ctx.Done():
				}
			}
		})
	}

	return traffic{l, func() []load.Record {
		stop()
		wg.Wait()
		return l.Records()
	}}, nil
}

// since returns the requests that were due from then on.
func (t traffic) since(from time.Time) []load.Record {
	return slices.DeleteFunc(t.Records(), func(r load.Record) bool { return r.Due < from.Sub(t.Began()) })
}

// depositUntilAcked repeats a deposit at one node and then the next until it is acknowledged.
func depositUntilAcked(ctx context.Context, client *load.Load, nodes []*fleet.Node, first, shard int) error {
	key := ""
	for i := first; ; i++ {
		r := client.Deposit(ctx, accountOf()[shard], key, chaos.Endpoint{Addr: nodes[i%len(nodes)].API()})
		if r.Class == load.OK {
			return nil
		}
		key = r.Key
		if !wait.Sleep(ctx, retryPause) {
			return fmt.Errorf("%s: %s", r.Class, r.Error)
		}
	}
}

// failures counts the requests that failed, by kind.
func failures(all []load.Record) map[string]int {
	kinds := map[string]int{}
	for _, r := range all {
		if r.Class != load.OK {
			kinds[r.Error]++
		}
	}
	return kinds
}

// latencies returns how long each took that was acknowledged, shortest first.
func latencies(all []load.Record) []time.Duration {
	var took []time.Duration
	for _, r := range all {
		if r.Class == load.OK {
			took = append(took, r.Latency())
		}
	}
	slices.Sort(took)
	return took
}

// longestGap returns the longest time without an acknowledgement.
func longestGap(all []load.Record) time.Duration {
	var ends []time.Duration
	for _, r := range all {
		if r.Class == load.OK {
			ends = append(ends, r.Done)
		}
	}
	slices.Sort(ends)
	var gap time.Duration
	for i := 1; i < len(ends); i++ {
		gap = max(gap, ends[i]-ends[i-1])
	}
	return gap
}
