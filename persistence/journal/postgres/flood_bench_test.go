//go:build postgres && linux

package postgres_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

var (
	floodDuration = flag.Duration("flood.duration", 3*time.Minute, "length of a flood in BenchmarkFlood")
	// The default leaves the nodes enough time to reject calls.
	floodShare = flag.Float64("flood.share", 0.05, "share of a processor that the server gets in BenchmarkFlood")
)

const (
	// floodTimeout is the timeout of a deposit.
	floodTimeout = 3 * time.Second
	// The capacity is measured with fewClients and with manyClients, because larger groups cost the server less per append.
	fewClients, manyClients = 192, 768
)

// BenchmarkFlood sends deposits to three processes at three times the capacity of their server, which has a CPU quota.
// The capacity is the highest rate of a fixed number of clients, before or after the flood. The benchmark needs root.
//
// If there is a baseline (see baselineEnv), the rows "mixed-N" run it in the first N processes. The log shows how the
// successful deposits are divided among their owners.
func BenchmarkFlood(b *testing.B) {
	if testing.Short() {
		*floodDuration = 10 * time.Second
	}

	all := builds(b)
	baseline, current := all[0].binary, all[len(all)-1].binary
	b.Run("plain", func(b *testing.B) { measureFlood(b, []string{current, current, current}) })
	b.Run("nested", func(b *testing.B) { measureFlood(b, []string{current, current, current}, "-nested") })
	if baseline != current {
		b.Run("mixed-1", func(b *testing.B) { measureFlood(b, []string{baseline, current, current}) })
		b.Run("mixed-2", func(b *testing.B) { measureFlood(b, []string{baseline, baseline, current}) })
	}
}

// measureFlood runs one row of BenchmarkFlood, with one process for each binary.
func measureFlood(b *testing.B, binaries []string, flags ...string) {
	quota := serverWithQuota(b)
	bank := startMixedBank(b, binaries, append(flags, "-timeout", floodTimeout.String())).opened(bankAccounts)
	owners := make([]int, bankAccounts)
	for account := range owners {
		for process := 1; process < len(binaries); process++ {
			if bank.get(process, fmt.Sprint("/owns/acc-", account)) == "true" {
				owners[account] = process
			}
		}
	}

	// Maintenance would use up the quota for many seconds, and so change the capacity.
	execSQL(b, "ALTER SYSTEM SET autovacuum = off", "SELECT pg_reload_conf()", "CHECKPOINT")
	if err := quota.Set(*floodShare); err != nil {
		b.Fatal(err)
	}
	defer quota.Set(0) //nolint:errcheck // it only shortens the cleanup

	f := flooder{tb: b, apis: bank.apis}
	for b.Loop() {
		before := f.measureCapacity()
		rate := f.flood(3*before, owners)
		time.Sleep(*floodDuration / 12) // lets the protection end
		after := f.measureCapacity()

		b.Logf("capacity: %.0f per second before the flood, and %.0f after it", before, after)
		b.ReportMetric(rate, "calls/s")
		b.ReportMetric(100*rate/max(before, after), "%-of-capacity")
	}
	b.ReportMetric(0, "ns/op") // meaningless: an iteration is a whole flood
}

// startMixedBank starts a Holdfast bank with one process for each binary.
func startMixedBank(tb testing.TB, binaries, flags []string) *testBank {
	tb.Helper()
	_, url := newDatabase(tb)
	nodes, apis := holdfastBank(tb, url, len(binaries)), porttest.Addrs(tb, len(binaries))
	for n, binary := range binaries {
		startAll(tb, binary, 1, func(int) []string { return slices.Concat(nodes(n), flags, []string{"-listen", apis[n]}) })
	}

	bank := connectBank(tb, url, apis)
	for _, c := range bank.clients[:len(apis)] {
		waittest.Until(tb, "the bank responds", func() bool { return c.Send("GET", "/accounts/acc-0") == nil })
	}
	return bank
}

// A flooder sends any number of concurrent deposits.
type flooder struct {
	tb   testing.TB
	apis []string

	mu   sync.Mutex
	idle []*turns.Client
}

// deposit makes one attempt, and reports whether it has succeeded in time.
func (f *flooder) deposit(account int) bool {
	f.mu.Lock()
	if len(f.idle) == 0 {
		f.idle = append(f.idle, turns.NewClient(f.tb, f.apis[rand.IntN(len(f.apis))]))
	}
	client := f.idle[0] // the oldest, so that no connection reaches the idle timeout
	f.idle = f.idle[1:]
	f.mu.Unlock()

	started := time.Now()
	err := client.Deposit(fmt.Sprint("acc-", account), fmt.Sprint("key-", bankKeys.Add(1)))

	f.mu.Lock()
	defer f.mu.Unlock()
	f.idle = append(f.idle, client)
	return err == nil && time.Since(started) <= floodTimeout
}

// measureCapacity returns the highest rate that a fixed number of clients reaches.
func (f *flooder) measureCapacity() float64 {
	return max(f.measureRate(fewClients), f.measureRate(manyClients))
}

// measureRate returns the rate of successful deposits if each client waits for its previous one.
func (f *flooder) measureRate(clients int) float64 {
	var succeeded atomic.Int64
	var wg sync.WaitGroup
	started := time.Now()
	for range clients {
		wg.Go(func() {
			for time.Since(started) < *floodDuration/18 {
				if f.deposit(rand.IntN(bankAccounts)) {
					succeeded.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return float64(succeeded.Load()) / time.Since(started).Seconds()
}

// flood sends deposits at random times with a mean rate, and returns the rate of successful deposits. owners has the
// process of each account.
func (f *flooder) flood(rate float64, owners []int) float64 {
	const period = 5 * time.Second
	byOwner, byPeriod, total := make([]int, len(f.apis)), make([]int, (*floodDuration-1)/period+1), 0

	var wg sync.WaitGroup
	started := time.Now()
	for at := time.Duration(0); at < *floodDuration; at += time.Duration(rand.ExpFloat64() / rate * float64(time.Second)) {
		time.Sleep(at - time.Since(started))
		wg.Go(func() {
			account := rand.IntN(bankAccounts)
			if ok, elapsed := f.deposit(account), time.Since(started); ok && elapsed < *floodDuration {
				f.mu.Lock()
				defer f.mu.Unlock()
				byOwner[owners[account]]++
				byPeriod[elapsed/period]++
				total++
			}
		})
	}
	wg.Wait()

	f.tb.Logf("successful deposits by owner: %v; in each %v: %v", byOwner, period, byPeriod)
	return float64(total) / floodDuration.Seconds()
}
