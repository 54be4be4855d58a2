//go:build postgres

package postgres_test

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// BenchmarkLatency measures a deposit at an ordinary rate, at which neither the nodes nor the server have a queue. It
// compares durable states and api.Handle, as in the README's program, with the one-statement bank of BenchmarkBanks.
// It then measures the processor time of an idle node. The target for the median is 1.4 times the other bank's median.
func BenchmarkLatency(b *testing.B) {
	const accounts, perSecond, rounds, turn, idle = 500, 100, 5, 4 * time.Second, 20 * time.Second
	all := builds(b)
	binary := all[len(all)-1].binary
	_, url := newDatabase(b)
	apis, _ := startBanks(b, binary, bankProcesses, func(int) []string { return []string{"-database", url} })
	statement := connectBank(b, url, apis)
	banks := []*testBank{startHoldfast(b, binary, "-api", "-state").opened(accounts), statement.opened(accounts)}
	names := []string{"Holdfast", "one-statement"}
	if len(all) > 1 {
		banks, names = append(banks, startHoldfast(b, all[0].binary, "-api", "-state").opened(accounts)), append(names, "baseline")
	}

	latencies := make([][]time.Duration, len(banks))
	for b.Loop() {
		for range rounds {
			for i, bank := range banks {
				latencies[i] = append(latencies[i], bank.depositAtRate(accounts, perSecond, turn)...)
			}
		}
	}
	for i, name := range names {
		sorted := slices.Sorted(slices.Values(latencies[i]))
		b.ReportMetric(sorted[len(sorted)/2].Seconds()*1e3, "ms-median-"+name)
		b.ReportMetric(sorted[len(sorted)*99/100].Seconds()*1e3, "ms-p99-"+name)
	}

	b.ReportMetric(banks[0].idlePercent(idle), "%-of-a-core-per-idle-node")
	if len(all) > 1 {
		b.ReportMetric(banks[2].idlePercent(idle), "%-of-a-core-per-idle-node-baseline")
	}
	b.ReportMetric(0, "ns/op") // meaningless: an iteration is a whole comparison
}

// idlePercent waits for the duration d, and returns the percentage of a core that each process has used on average.
func (k *testBank) idlePercent(d time.Duration) float64 {
	var pids []int
	for process := range bankProcesses {
		pids = append(pids, k.number(process, "/pid"))
	}

	used := turns.Processor(0, pids...)
	before := used()
	time.Sleep(d)
	return 100 * (used() - before).Seconds() / d.Seconds() / bankProcesses
}

// depositAtRate starts deposits at a fixed rate for the duration d, and returns their latencies. The clients take turns.
func (k *testBank) depositAtRate(accounts, perSecond int, d time.Duration) []time.Duration {
	every := time.Second / time.Duration(perSecond)
	latencies := make([]time.Duration, d/every)
	start := time.Now()

	var clients sync.WaitGroup
	for client := range k.clients {
		clients.Go(func() {
			for i := client; i < len(latencies); i += len(k.clients) {
				time.Sleep(time.Until(start.Add(time.Duration(i) * every)))
				sent := time.Now()
				if err := k.deposit(client, rand.IntN(accounts)); err != nil {
					k.tb.Error(err)
				}
				latencies[i] = time.Since(sent)
			}
		})
	}
	clients.Wait()
	return latencies
}
