package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// Connections says how a request is connected.
type Connections string

// Connections.
const (
	// Mixed keeps every other request's connection alive.
	Mixed Connections = "mixed"
	// KeepAlive uses connections again.
	KeepAlive Connections = "keep-alive"
	// NewEach makes a connection for each request.
	NewEach Connections = "new"
)

// Defaults.
const (
	DefaultRate     = 500
	DefaultAccounts = 1000
	DefaultTimeout  = 12 * time.Second
	DefaultTenant   = "tenant-a"

	// maxInFlight bounds the requests that are open at a time, and maxIdle the
	// connections to an endpoint that are kept.
	maxInFlight, maxIdle = 8192, 256
	// checkEvery is how often endpoints are asked whether they are ready, and
	// findEvery how often the target is asked for endpoints.
	checkEvery = 100 * time.Millisecond
	// repeatOneIn writes is sent a second time under its key.
	repeatOneIn = 50
	// maxAmount bounds what one request moves.
	maxAmount = 100
	maxReply  = 4 << 10
)

// Config of a load. Zero fields have the documented defaults.
type Config struct {
	// Target has the endpoints, unless Endpoints are given. One of them is required.
	Target    chaos.Target
	Endpoints func(ctx context.Context) ([]chaos.Endpoint, error)
	// Seed of what is requested; when is the clock's matter.
	Seed uint64
	// Rate of requests a second. Default: 500.
	Rate int
	// Accounts that requests go to. Default: 1000.
	Accounts int
	// Prefix starts the numbers of the accounts that Run uses. The checkers require accounts that were never used.
	Prefix string
	// Tenant of the accounts. Default: tenant-a.
	Tenant string
	// Timeout of a request. Default: 12 s, longer than the bank works on one.
	Timeout time.Duration
	// Connections. Default: Mixed.
	Connections Connections
	// Retries of a request that was not answered well, under the same key. Default:
	// none: what fails is seen.
	Retries int
	// Only is the kind of all requests, each with a key of its own. Default: a mix of all
	// kinds, in which some writes are sent again.
	Only Kind
	// Transfers between accounts, about one in ten writes. One account in ten takes no
	// part, so that package check can search for the order of what was done to it.
	// Default: none.
	Transfers bool
	// Dial connects. Default: this program's own network.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// WithDefaults returns the config with its defaults.
func (c Config) WithDefaults() Config {
	if c.Endpoints == nil && c.Target != nil {
		c.Endpoints = c.Target.Endpoints
	}
	if c.Rate == 0 {
		c.Rate = DefaultRate
	}
	if c.Accounts == 0 {
		c.Accounts = DefaultAccounts
	}
	if c.Tenant == "" {
		c.Tenant = DefaultTenant
	}
	if c.Timeout == 0 {
		c.Timeout = DefaultTimeout
	}
	if c.Connections == "" {
		c.Connections = Mixed
	}
	return c
}

// Validate reports all that is wrong.
func (c Config) Validate() error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, fmt.Errorf("load: "+format, args...)) }
	if c.Endpoints == nil {
		report("Target or Endpoints are required")
	}
	if c.Rate < 1 || c.Rate > 100_000 {
		report("Rate is %d: it must be 1 to 100000 requests a second", c.Rate)
	}
	if c.Accounts < 2 {
		report("Accounts is %d: it must be at least 2", c.Accounts)
	}
	if c.Timeout <= 0 {
		report("Timeout is %v: it must be positive", c.Timeout)
	}
	if c.Retries < 0 {
		report("Retries is %d: it must not be negative", c.Retries)
	}
	if !slices.Contains([]Connections{Mixed, KeepAlive, NewEach}, c.Connections) {
		report("Connections is %q: it must be %s, %s or %s", c.Connections, Mixed, KeepAlive, NewEach)
	}
	return errors.Join(errs...)
}

// Load sends requests at a constant rate, and does not wait for answers before it
// sends the next (an open loop). Make it with [New].
type Load struct {
	cfg   Config
	began time.Time
	run   string // part of all keys

	keeping, closing *http.Client
	single           atomic.Int64 // requests of Deposit, Read and Send
	started          atomic.Int64 // requests of Run

	mu      sync.Mutex
	ready   []chaos.Endpoint
	records []Record
	recent  []request // some that may be sent again
	late    time.Duration
	open    map[int]bool // the numbers of the unfinished requests of Run
}

// request is what a record is of.
type request struct {
	kind        Kind
	account, to string
	amount      int64
	key         string
	again       bool
}

// New returns a load that has not begun.
func New(cfg Config) (*Load, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	began := time.Now()
	l := &Load{cfg: cfg, began: began, open: map[int]bool{}, run: strconv.FormatUint(cfg.Seed, 36) + "-" + strconv.FormatInt(began.UnixNano(), 36)}
	client := func(keep bool) *http.Client {
		return &http.Client{
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
			Transport:     &http.Transport{DialContext: cfg.Dial, DisableKeepAlives: !keep, MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: 30 * time.Second},
		}
	}
	l.keeping, l.closing = client(true), client(false)
	return l, nil
}

// Began is when the clock of the records is 0.
func (l *Load) Began() time.Time { return l.began }

// Now is the time on the clock of the records.
func (l *Load) Now() time.Duration { return time.Since(l.began) }

// Run sends until ctx ends, then waits for the answers.
func (l *Load) Run(ctx context.Context) error {
	defer l.keeping.CloseIdleConnections()
	if err := l.refreshEndpoints(ctx); err != nil {
		return fmt.Errorf("load: finding endpoints: %w", err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()

	wg.Go(func() { l.Follow(ctx) })

	slots := make(chan struct{}, maxInFlight)
	first := l.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for n := 0; ; n++ {
		due := first + time.Duration(n)*time.Second/time.Duration(l.cfg.Rate)
		timer.Reset(due - l.Now())
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil
		}

		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}

		q, keep := l.drawRequest(n), l.keeps(n)
		l.mu.Lock()
		l.open[n] = true
		l.mu.Unlock()
		l.started.Add(1)
		wg.Go(func() {
			l.send(context.WithoutCancel(ctx), n, due, q, keep)
			l.mu.Lock()
			delete(l.open, n)
			l.mu.Unlock()
			<-slots
		})
	}
}

// Start has Run go on until end is called, which waits for the answers and returns the
// requests.
func (l *Load) Start(ctx context.Context) (end func() []Record) {
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = l.Run(ctx) }) // without endpoints there are no requests
	return func() []Record {
		stop()
		running.Wait()
		return l.Records()
	}
}

// AwaitSuccesses waits until the next count requests of [Load.Run], and all earlier ones, have finished. It returns an
// error if any request has failed in the meantime.
func (l *Load) AwaitSuccesses(ctx context.Context, count int) error {
	l.mu.Lock()
	first, end := len(l.records), int(l.started.Load())+count
	l.mu.Unlock()

	for wait.Sleep(ctx, checkEvery) {
		l.mu.Lock()
		finished, oldest := l.records[first:], int(l.started.Load()) // records are only appended
		for n := range l.open {
			oldest = min(oldest, n)
		}
		l.mu.Unlock()

		if i := slices.IndexFunc(finished, func(r Record) bool { return !r.Good() }); i >= 0 {
			return fmt.Errorf("load: requests are failing: %s", finished[i].Error)
		}
		if oldest >= end {
			return nil
		}
		first += len(finished)
	}
	return context.Cause(ctx)
}

func (l *Load) keeps(n int) bool {
	return l.cfg.Connections == KeepAlive || (l.cfg.Connections == Mixed && n/7%2 == 0)
}

// drawRequest returns the n-th request.
func (l *Load) drawRequest(n int) request {
	r := rand.New(rand.NewPCG(l.cfg.Seed, uint64(n)))
	number := r.IntN(l.cfg.Accounts)
	q := request{account: l.cfg.Prefix + strconv.Itoa(number), amount: 1 + r.Int64N(maxAmount)}
	// Deposits lead, so that most withdrawals find something.
	switch x := r.IntN(100); {
	case l.cfg.Only != "":
		q.kind, q.key = l.cfg.Only, l.run+"-"+strconv.Itoa(n)
		return q
	case x < 30:
		q.kind = Read
		return q
	case l.cfg.Transfers && x < 39:
		q.kind, q.to = Transfer, l.cfg.Prefix+strconv.Itoa((r.IntN(l.cfg.Accounts-1)+1+number)%l.cfg.Accounts)
		if isExcludedFromTransfers(q.account) || isExcludedFromTransfers(q.to) {
			q.kind, q.to = Deposit, ""
		}
	case x < 70:
		q.kind = Deposit
	default:
		q.kind = Withdraw
	}

	q.key = l.run + "-" + strconv.Itoa(n)
	if r.IntN(repeatOneIn) > 0 {
		return q
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.recent) > 0 {
		q = l.recent[r.IntN(len(l.recent))]
		q.again = true
	}
	return q
}

// isExcludedFromTransfers reports whether an account takes no part in transfers.
func isExcludedFromTransfers(account string) bool { return strings.HasSuffix(account, "0") }

// send sends a request, and again as often as is asked for.
func (l *Load) send(ctx context.Context, n int, due time.Duration, q request, keep bool) {
	for try := 0; ; try++ {
		r := l.sendOnce(ctx, n, due, q, keep, l.pickEndpoint(n+try))
		l.addRecord(r, q)
		if r.Good() || try >= l.cfg.Retries {
			return
		}
		q.again = true
	}
}

// Deposit puts 1 into an account now, besides what Run does, and returns how it went. It
// goes to an endpoint, or, if that has no address, to one that is ready; key repeats the
// request that had it, "" is a new one.
func (l *Load) Deposit(ctx context.Context, account, key string, to chaos.Endpoint) Record {
	return l.sendNow(ctx, request{kind: Deposit, account: account, amount: 1, key: key}, to)
}

// Read reads an account immediately. It selects the endpoint as [Load.Deposit] does.
func (l *Load) Read(ctx context.Context, account string, to chaos.Endpoint) Record {
	return l.sendNow(ctx, request{kind: Read, account: account}, to)
}

// Send sends a request now, as Deposit does, to an endpoint that is ready. It moves 1, a transfer
// to the account to.
func (l *Load) Send(ctx context.Context, k Kind, account, to string) Record {
	return l.sendNow(ctx, request{kind: k, account: account, to: to, amount: 1}, chaos.Endpoint{})
}

func (l *Load) sendNow(ctx context.Context, q request, to chaos.Endpoint) Record {
	n := int(l.single.Add(1))
	if q.key == "" && q.kind != Read {
		q.key = l.run + "-single-" + strconv.Itoa(n)
	}
	if to.Addr == "" {
		to = l.pickEndpoint(n)
		if to.Addr == "" {
			_ = l.refreshEndpoints(ctx) // without endpoints the request fails
			to = l.pickEndpoint(n)
		}
	}
	r := l.sendOnce(ctx, n, l.Now(), q, l.cfg.Connections != NewEach, to)
	l.addRecord(r, q)
	return r
}

// maxRecent bounds the requests that may be sent again.
const maxRecent = 256

func (l *Load) addRecord(r Record, q request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, r)
	l.late = max(l.late, r.Sent-r.Due)
	// A request may be repeated later if it has a key, is not itself a repeat, and may have reached its account.
	if q.key == "" || q.again || (r.Class != OK && r.Class != Refused && r.Class != Unknown) {
		return
	}
	if len(l.recent) < maxRecent {
		l.recent = append(l.recent, q)
	} else {
		l.recent[r.N%maxRecent] = q
	}
}

// Records are all so far, in no order.
func (l *Load) Records() []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.records)
}

// Late is the longest that a request was sent after it was due: when it is long, the
// load's own machine was too slow for the figures to mean much.
func (l *Load) Late() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.late
}
