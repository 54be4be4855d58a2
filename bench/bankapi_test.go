package bench

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// latencies of one kind of request.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) measure(f func() error) error {
	began := time.Now()
	err := f()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, time.Since(began))
	return err
}

func (l *latencies) p99() float64 {
	slices.Sort(l.all)
	return float64(l.all[len(l.all)*99/100].Microseconds()) / 1000
}

// informed are clients that send a request to the node that has the account. They have
// learned from answers which one that is.
type informed struct {
	conns [][]*turns.Client // of each client, to each node
	nodes map[string]int    // by the name that answers have
	at    []atomic.Int32    // by account
}

func newInformed(b *testing.B, apis []string) *informed {
	b.Helper()
	f := &informed{conns: make([][]*turns.Client, clients), nodes: map[string]int{}, at: make([]atomic.Int32, accounts)}
	for c := range f.conns {
		for _, api := range apis {
			f.conns[c] = append(f.conns[c], turns.NewClient(b, api))
		}
	}
	for i, conn := range f.conns[0] {
		if err := conn.Send("GET", "/accounts/acc-0"); err != nil {
			b.Fatal(err)
		}
		f.nodes[conn.Node] = i
	}
	return f
}

// learn is called with a client that was answered about an account.
func (f *informed) learn(account int, from *turns.Client) {
	f.at[account].Store(int32(f.nodes[cmp.Or(from.Owner, from.Node)]))
}

func (f *informed) deposit(c, account int, key string) error {
	conn := f.conns[c][f.at[account].Load()]
	err := conn.Deposit(accountNo(account), key)
	if conn.Owner != "" {
		f.learn(account, conn)
	}
	return err
}

func accountNo(i int) string { return fmt.Sprintf("acc-%d", i) }

// past is how many deposits a file holds before it is measured.
const past = 50_000

// BenchmarkBank has no target but to be looked at: what 64 clients get out of
// three nodes that share a file, beside what the store does by itself, and beside the
// least that takes deposits over HTTP and stores them.
func BenchmarkBank(b *testing.B) {
	dir := b.TempDir()
	apis := demoBank(b, 3, filepath.Join(dir, "bank.db"))
	conns := make([]*turns.Client, clients)
	for i := range conns {
		conns[i] = turns.NewClient(b, apis[i%len(apis)])
	}

	var key atomic.Int64
	nth := func(c, n int) int { return (c*31 + n*17) % accounts }
	account := func(c, n int) string { return accountNo(nth(c, n)) }
	knowing := newInformed(b, apis)
	for i := range accounts { // remittances need money
		if err := conns[0].Send("POST", fmt.Sprintf("/accounts/%s/deposit?amount=1000000&transactionId=begin", accountNo(i))); err != nil {
			b.Fatal(err)
		}
		knowing.learn(i, conns[0])
	}

	var deposits, reads, remittances latencies
	writers := []turns.Side{
		storeSide(b, filepath.Join(dir, "store.db")), sharedSide(b, filepath.Join(dir, "shared.db")), bareSide(b, filepath.Join(dir, "bare.db")),
		{Name: "deposits", Run: func(d time.Duration) float64 {
			return turns.Callers(b, clients, d, func(c, n int) error {
				return deposits.measure(func() error { return conns[c].Deposit(account(c, n), fmt.Sprintf("key-%d", key.Add(1))) })
			})
		}},
	}
	for _, w := range writers { // each in a file of its own, which is faster as long as it is small
		for stored := 0.0; stored < past; {
			stored += w.Run(time.Second)
		}
	}

	deposits.all = nil
	for b.Loop() {
		o := turns.Compare(b, turns.Pace{Rounds: 7, Turn: time.Second}, append(writers,
			turns.Side{Name: "deposits at the owner", Run: func(d time.Duration) float64 {
				return turns.Callers(b, clients, d, func(c, n int) error {
					return knowing.deposit(c, nth(c, n), fmt.Sprintf("key-%d", key.Add(1)))
				})
			}},
			turns.Side{Name: "balances", Run: func(d time.Duration) float64 {
				return turns.Callers(b, clients, d, func(c, n int) error {
					return reads.measure(func() error { return conns[c].Send("GET", "/accounts/"+account(c, n)) })
				})
			}},
			turns.Side{Name: "remittances", Run: func(d time.Duration) float64 {
				return turns.Callers(b, clients, d, func(c, n int) error {
					path := fmt.Sprintf("/remittance/r-%d?sourceAccountNo=%s&destinationAccountNo=to-%s&amount=1", key.Add(1), account(c, n), account(c, n+1))
					return remittances.measure(func() error { return conns[c].Send("PUT", path) })
				})
			}})...)
		for i, name := range []string{"store-appends/s", "shared-appends/s", "bare-deposits/s", "deposits/s", "owner-deposits/s", "balances/s", "remittances/s"} {
			b.ReportMetric(o.Rate[i], name)
		}

		b.ReportMetric(o.Ratio[3], "deposit-ratio")
		b.ReportMetric(o.Ratio[4], "owner-deposit-ratio")
		b.ReportMetric(o.Ratio[2], "bare-ratio")
		b.ReportMetric(deposits.p99(), "deposit-p99-ms")
		b.ReportMetric(reads.p99(), "balance-p99-ms")
		b.ReportMetric(remittances.p99(), "remittance-p99-ms")
	}
	quiet(b)
}
