//go:build postgres && linux

package postgres_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// cappedShare is the share of a processor that the server gets in BenchmarkCappedDatabase.
const cappedShare = 0.2

// BenchmarkCappedDatabase runs the typical mix of BenchmarkBanks with the database as the bottleneck. The server gets
// a fifth of a processor, and each round trip between a client, a process and the server takes a millisecond longer.
// The benchmark needs root, and has three phases:
//
//  1. The latency at half the rate of the one-statement bank, before any other bank has been saturated.
//  2. The highest rate.
//  3. The latency as in the first phase, ten seconds after an overload.
//
// The targets are the rate of the one-statement bank, and at most 1.5 times its 99th percentile in both phases.
func BenchmarkCappedDatabase(b *testing.B) {
	quota := serverWithQuota(b)
	load := bankLoad{bankClients, zipf(), 0.2}
	banks, oneStatement := startDistantBanks(b)
	var sides []turns.Side
	for _, k := range banks {
		sides = append(sides, k.side(k.name, 0, load))
		sides[len(sides)-1].Run(2 * time.Second) // loads the busy accounts and opens the connections
	}
	defer quota.Set(0) //nolint:errcheck // it only shortens the cleanup

	m := cappedMeter{b, quota, turns.Processor(int(session(b).PgConn().PID())), load}
	for b.Loop() {
		m.tidy(banks)
		half := oneStatement.side("", 0, load).Run(8*time.Second) / 2
		for _, k := range banks {
			k.latencies(load, half, 2*time.Second)
			m.report("before saturation", k, half)
		}
		m.tidy(banks)
		o := turns.Compare(b, turns.Pace{Rounds: 5, Turn: 3 * time.Second, CPU: m.processor}, sides...)
		b.ReportMetric(o.Rate[0], "calls/s")
		m.tidy(banks)
		for _, k := range banks {
			turns.Callers(b, load.clients, 5*time.Second, func(c, _ int) error { return k.request(c, load) })
			k.latencies(load, half, 10*time.Second)
			m.report("after an overload", k, half)
		}
	}
	b.ReportMetric(0, "ns/op") // meaningless: an iteration is a whole comparison
}

// namedBank is a bank in BenchmarkCappedDatabase.
type namedBank struct {
	*testBank

	name string
}

// startDistantBanks starts all banks behind proxies that add latency. The first is the reference.
func startDistantBanks(b *testing.B) (banks []namedBank, oneStatement *testBank) {
	b.Helper()
	all := builds(b)
	slices.Reverse(all)
	database := delayed(b, "127.0.0.1:0", server.Addr())
	distant := func(url string) string { return strings.Replace(url, server.Addr(), database, 1) }
	start := func(name, binary, url string, flags func(n int) []string) *testBank {
		apis, _ := startBanks(b, binary, bankProcesses, flags)
		for i := range apis {
			apis[i] = delayed(b, "127.0.0.1:0", apis[i])
		}
		k := connectBank(b, url, apis, flags(0)...)
		banks = append(banks, namedBank{k, name})
		return k
	}
	startNodes := func(name, binary string, flags ...string) {
		_, url := newDatabase(b)
		nodes, proxies := holdfastBank(b, distant(url)+"&pool_max_conn_idle_time=1h", bankProcesses), porttest.Addrs(b, bankProcesses)
		for i, addr := range proxies {
			proxies[i] = delayed(b, strings.Replace(addr, "127.0.0.1", "127.0.0.2", 1), addr)
		}
		k := start(name, binary, url, func(n int) []string {
			return slices.Concat(nodes(n), flags, []string{"-views", "1", "-in-memory", "1500", "-proxy", proxies[n]})
		})
		k.view = connect(b, url)
		k.opened(typicalAccounts)
	}
	for _, v := range all {
		startNodes(v.name, v.binary, "-api")
	}

	startNodes("hand-written", all[0].binary)
	_, url := newDatabase(b)
	with := func(flags ...string) func(int) []string {
		return func(int) []string { return append([]string{"-database", distant(url)}, flags...) }
	}
	oneStatement = start("one statement", all[0].binary, url, with()).opened(typicalAccounts)
	start("two round trips", all[0].binary, url, with("-rules", "-pipeline"))
	start("four round trips", all[0].binary, url, with("-rules"))
	return banks, oneStatement
}

// cappedMeter measures banks on a server with a quota.
type cappedMeter struct {
	b         *testing.B
	quota     *task.Quota
	processor func() time.Duration
	load      bankLoad
}

func (m cappedMeter) check(err error) {
	m.b.Helper()
	if err != nil {
		m.b.Fatal(err)
	}
}

// tidy does the server's pending maintenance without the quota, and then sets the quota. Autovacuum would otherwise use
// up several periods while an arbitrary bank is being measured.
func (m cappedMeter) tidy(banks []namedBank) {
	m.check(m.quota.Set(0))
	for i, k := range banks {
		if i == 0 || k.url != banks[i-1].url {
			conn := connect(m.b, k.url)
			_, err := conn.Exec(m.b.Context(), "VACUUM ANALYZE")
			m.check(errors.Join(err, conn.Close(m.b.Context())))
		}
	}
	execSQL(m.b, "CHECKPOINT")
	m.check(m.quota.Set(cappedShare))
}

// report logs the latency of a bank at a rate, the server's processor time, and how often the quota has paused it.
func (m cappedMeter) report(phase string, k namedBank, rate float64) {
	periodsBefore, throttledBefore, err := m.quota.Periods()
	m.check(err)
	used := m.processor()
	took := k.latencies(m.load, rate, 8*time.Second)
	used = m.processor() - used
	periods, throttled, err := m.quota.Periods()
	m.check(err)
	m.b.Logf("%s, %-16s at %.0f/s: median %v, 99th percentile %v, %d µs of database, %d of %d periods throttled", phase, k.name, rate,
		took[len(took)/2], took[len(took)*99/100], used.Microseconds()/int64(len(took)), throttled-throttledBefore, periods-periodsBefore)
	k.awaitView()
}

// serverWithQuota replaces the server, for the life of tb, with one that runs in a cgroup.
func serverWithQuota(tb testing.TB) *task.Quota {
	tb.Helper()
	own, err := pgtest.Start()
	if err != nil {
		tb.Fatal(err)
	}

	shared := server
	server = own
	tb.Setenv(urlEnv, own.URL())
	quota, err := task.NewQuota("database", 0)
	tb.Cleanup(func() {
		server = shared
		if err := own.Remove(); err != nil {
			tb.Error(err)
		}
		if quota != nil {
			quota.Remove()
		}
	})
	if err != nil {
		tb.Fatal(err)
	}

	postmaster := sumFields(fmt.Sprintf("/proc/%d/status", session(tb).PgConn().PID()), "PPid")
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		if pid, _ := strconv.Atoi(filepath.Base(dir)); pid == int(postmaster) || sumFields(dir+"/status", "PPid") == postmaster {
			if err := quota.Add(pid); err != nil && !errors.Is(err, syscall.ESRCH) {
				tb.Fatal(err)
			}
		}
	}
	return quota
}

// latencies sends requests at random times with a mean rate, and returns their sorted latencies. Each counts from the
// time when its request was due.
func (k *testBank) latencies(load bankLoad, rate float64, d time.Duration) []time.Duration {
	took, due := make([][]time.Duration, load.clients), make(chan time.Time)
	var wg sync.WaitGroup
	for c := range took {
		wg.Go(func() {
			for at := range due {
				if err := k.request(c, load); err != nil {
					k.tb.Error(err)
				}
				took[c] = append(took[c], time.Since(at))
			}
		})
	}

	for at, end := time.Now(), time.Now().Add(d); at.Before(end); at = at.Add(time.Duration(rand.ExpFloat64() / rate * float64(time.Second))) {
		time.Sleep(time.Until(at))
		due <- at
	}
	close(due)
	wg.Wait()
	return slices.Sorted(slices.Values(slices.Concat(took...)))
}
