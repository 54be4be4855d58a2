//go:build linux && ecslab

package spike

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	accounts = 2000
	attempts = 3
	// period is the time that one result covers.
	period = 5 * time.Second
	// workers is the number of clients that measure the capacity and read the balances.
	workers = 256
)

// A load sends deposits at a fixed rate, regardless of how many are still in flight.
type load struct {
	t       *testing.T
	cluster *cluster
	client  *client
	normal  int // requests per second

	running                            sync.WaitGroup
	lastKey                            atomic.Int64
	served, rejected, timeouts, failed atomic.Int64
	balances                           [accounts]atomic.Int64

	mu      sync.Mutex
	unknown []int64 // the keys of deposits that may have run
}

// A result has the successful requests per second in one period, and the total numbers of timeouts and rejections.
type result struct{ served, timeouts, rejections int }

// startLoad measures the capacity, and then sends the normal load for some time.
func startLoad(c *cluster) *load {
	l := &load{t: c.t, cluster: c, client: &client{pickAddr: c.pickAddr}, normal: *rate}
	c.t.Cleanup(func() {
		l.running.Wait()
		l.client.closeIdle()
	})

	l.repeat(accounts, func(int) { l.deposit() }) // loads the entities
	started := time.Now()
	l.repeat(3*accounts, func(int) { l.deposit() })
	capacity := int(3 * accounts / time.Since(started).Seconds())
	if l.normal == 0 {
		l.normal = capacity / 4
	}
	c.t.Logf("the capacity is %d requests per second, and the normal load is %d", capacity, l.normal)

	l.served.Store(0)
	l.run(l.normal, 2*period)
	return l
}

// repeat calls f with the numbers below n from several workers. It stops if the test has failed.
func (l *load) repeat(n int, f func(i int)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := int(next.Add(1)); i <= n && !l.t.Failed(); i = int(next.Add(1)) {
				f(i - 1)
			}
		})
	}
	wg.Wait()
}

// run starts deposits for the duration d, and returns the result of each period.
func (l *load) run(perSecond int, d time.Duration) (results []result) {
	const seconds = int(period / time.Second)
	for range d / period {
		for sent, started := 0, time.Now(); time.Since(started) < period; {
			time.Sleep(10 * time.Millisecond)
			for due := int(time.Since(started).Seconds() * float64(perSecond)); sent < due; sent++ {
				l.running.Go(l.deposit)
			}
		}

		r := result{served: int(l.served.Swap(0)) / seconds, timeouts: int(l.timeouts.Swap(0)), rejections: int(l.rejected.Swap(0))}
		l.t.Logf("offered %4d/s, served %4d/s; %5d timeouts, %5d rejections, %5d other failures; %s",
			perSecond, r.served, r.timeouts, r.rejections, l.failed.Swap(0), l.cluster.describeNodes())
		results = append(results, r)
	}
	return results
}

func formatDeposit(key int64) string {
	return fmt.Sprintf("POST /accounts/%d/deposits HTTP/1.1\r\nHost: bank\r\nIdempotency-Key: %d\r\nContent-Length: 1\r\n\r\n1", key%accounts, key)
}

// deposit makes one deposit, and retries it like a typical client.
func (l *load) deposit() {
	key, mayHaveRun := l.lastKey.Add(1), false
	for range attempts {
		r := l.client.send(formatDeposit(key))
		switch {
		case r.status == http.StatusOK:
			l.served.Add(1)
			l.balances[key%accounts].Add(1)
			return
		case r.status == http.StatusTooManyRequests:
			l.rejected.Add(1)
		case r.timedOut:
			l.timeouts.Add(1)
		default:
			l.failed.Add(1)
		}

		mayHaveRun = mayHaveRun || (r.sent && r.status != http.StatusTooManyRequests)
		time.Sleep(time.Second + rand.N(time.Second/2))
	}

	if mayHaveRun {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unknown = append(l.unknown, key)
	}
}

// wantExactBalances completes the deposits with an unknown outcome, and then compares all balances. Deposits that were
// only rejected must have had no effect.
func (l *load) wantExactBalances() {
	l.running.Wait()
	l.repeat(len(l.unknown), func(i int) {
		l.mustSend(formatDeposit(l.unknown[i]))
		l.balances[l.unknown[i]%accounts].Add(1)
	})

	l.repeat(accounts, func(i int) {
		got := strings.TrimSpace(l.mustSend(fmt.Sprintf("GET /accounts/%d HTTP/1.1\r\nHost: bank\r\n\r\n", i)))
		if want := fmt.Sprintf(`{"balance":%d}`, l.balances[i].Load()); got != want {
			l.t.Errorf("account %d: got %s, want %s", i, got, want)
		}
	})
}

// mustSend retries a request until it succeeds, and returns the body of the response.
func (l *load) mustSend(request string) string {
	for started := time.Now(); !l.t.Failed(); time.Sleep(time.Second) {
		r := l.client.send(request)
		if r.status == http.StatusOK {
			return r.body
		}
		if time.Since(started) > 2*time.Minute {
			l.t.Errorf("%q: got %+v", request, r)
		}
	}
	return ""
}
