//go:build postgres

package postgres_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// baselineEnv is the directory of another checkout. If it is set, the benchmarks of the bank also run the bank
// with that version of the library.
const baselineEnv = "HOLDFAST_BENCH_BASELINE"

// fewAccounts is the number of accounts in the benchmarks of views.
const fewAccounts = 1000

// build is bench/banks, linked with one version of the library.
type build struct{ name, binary string }

// builds returns the baseline, if there is one, and the current version.
func builds(b *testing.B) []build {
	b.Helper()
	current := build{"current", buildtest.Program(b, "bench/banks")}
	other := os.Getenv(baselineEnv)
	if other == "" {
		return []build{current}
	}

	sources, _ := filepath.Glob("../../../bench/banks/*.go")
	dir, overlay := b.TempDir(), ""
	for _, source := range sources {
		own, _ := filepath.Abs(source)
		overlay += fmt.Sprintf(",%q:%q", filepath.Join("bench/banks", filepath.Base(source)), own)
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay"), []byte(`{"Replace":{`+overlay[1:]+"}}"), 0o600); err != nil {
		b.Fatal(err)
	}

	binary := filepath.Join(dir, "banks")
	out, err := exec.CommandContext(b.Context(), "go", "build", "-C", other, "-buildvcs=false", "-overlay", filepath.Join(dir, "overlay"), "-o", binary, "./bench/banks").CombinedOutput()
	if err != nil {
		b.Fatalf("building with %s: %v\n%s", other, err, out)
	}
	return []build{{"baseline", binary}, current}
}

func compareBanks(b *testing.B, turn time.Duration, sides []turns.Side) {
	b.Helper()
	for b.Loop() {
		turns.Compare(b, turns.Pace{Rounds: 5, Turn: turn, CPU: turns.Processor(int(session(b).PgConn().PID()))}, sides...)
	}
	b.ReportMetric(0, "ns/op") // meaningless: an iteration is a whole comparison
}

// BenchmarkAgainstBaseline compares calls to accounts in memory with the baseline, from one client up to saturation.
// Each client waits for its response, so the rate is the inverse of the mean latency. The target is 0.95.
func BenchmarkAgainstBaseline(b *testing.B) {
	all := builds(b)
	var banks []*testBank
	for _, v := range all {
		banks = append(banks, startHoldfast(b, v.binary).opened(fewAccounts))
	}

	var sides []turns.Side
	for _, load := range []bankLoad{{1, uniform(fewAccounts), 1}, {8, uniform(fewAccounts), 1}, {bankClients, uniform(fewAccounts), 1}, {8, uniform(fewAccounts), 0}} {
		first := len(sides)
		for i, v := range all {
			sides = append(sides, banks[i].side(fmt.Sprintf("%s, %d clients, %.0f%% deposits", v.name, load.clients, 100*load.deposits), first, load))
		}
	}

	for b.Loop() {
		turns.Compare(b, turns.Pace{Rounds: 15, Turn: 400 * time.Millisecond, CPU: turns.Processor(int(session(b).PgConn().PID()))}, sides...)
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkViewThroughput compares deposits with one view to deposits without. The targets are 0.5, and 0.6 with
// HandleAll.
func BenchmarkViewThroughput(b *testing.B) {
	var sides []turns.Side
	load := bankLoad{bankClients, uniform(fewAccounts), 1}
	for _, v := range builds(b) {
		first := len(sides)
		sides = append(sides,
			startHoldfast(b, v.binary).opened(fewAccounts).side(v.name+", no view", first, load),
			startHoldfast(b, v.binary, "-views", "1").opened(fewAccounts).side(v.name+", Handle", first, load),
			startHoldfast(b, v.binary, "-views", "1", "-handle-all").opened(fewAccounts).side(v.name+", HandleAll", first, load))
	}
	compareBanks(b, 2*time.Second, sides)
}

// BenchmarkLoadedEntities measures calls to entities that are not in memory. With a baseline that loads each entity
// separately, the target is twice as many.
func BenchmarkLoadedEntities(b *testing.B) {
	var queries, deposits []turns.Side
	all := builds(b)
	for _, v := range all {
		bank := startCold(b, v.binary)
		queries = append(queries, bank.side(v.name+", balances", 0, bankLoad{bankClients, uniform(bankAccounts), 0}))
		deposits = append(deposits, bank.side(v.name+", deposits", len(all), bankLoad{bankClients, uniform(bankAccounts), 1}))
	}
	compareBanks(b, time.Second, append(queries, deposits...))
}

// BenchmarkViewLag measures the time from an append until the view writes its row, at 600 deposits per second. The
// target for the 99th percentile is 0.2 s.
func BenchmarkViewLag(b *testing.B) {
	const perSecond, turn = 600, 4 * time.Second
	all := builds(b)
	var banks []*testBank
	for _, v := range all {
		banks = append(banks, startHoldfast(b, v.binary, "-views", "1").opened(fewAccounts))
	}

	for b.Loop() {
		for i := range 3 * len(banks) {
			bank, started := banks[i%len(banks)], time.Now()
			var clients sync.WaitGroup
			for c := range bankClients {
				clients.Go(func() {
					for n := c; n < perSecond*int(turn.Seconds()); n += bankClients {
						time.Sleep(time.Until(started.Add(time.Duration(n) * time.Second / perSecond)))
						if err := bank.deposit(c, rand.IntN(fewAccounts)); err != nil {
							b.Error(err)
						}
					}
				})
			}

			clients.Wait()
			bank.awaitView()
			var lag []float64 // without the first second, in which idle processes have not noticed the load yet
			err := bank.view.QueryRow(b.Context(), `SELECT percentile_cont(ARRAY[0.5, 0.99]) WITHIN GROUP (ORDER BY extract(epoch FROM written - appended)::float8)
				FROM statement0 WHERE appended > $1`, started.Add(time.Second)).Scan(&lag)
			if err != nil {
				b.Fatal(err)
			}
			b.Logf("%-8s median %.3f s, p99 %.3f s", all[i%len(all)].name, lag[0], lag[1])
		}
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkIdleCluster counts the connections and statements of clusters without traffic. The targets are fewer
// than 100 connections for 30 nodes, and 70 statements per second for ten views on ten nodes.
func BenchmarkIdleCluster(b *testing.B) {
	const watched = 10 * time.Second
	for _, v := range builds(b) {
		for _, c := range []struct{ nodes, views int }{{10, 10}, {30, 0}, {30, 10}} {
			b.Run(fmt.Sprintf("%s/nodes=%d/views=%d", v.name, c.nodes, c.views), func(b *testing.B) {
				name, url := newDatabase(b)
				execSQL(b, "ALTER DATABASE "+name+" SET log_statement = 'all'", "ALTER DATABASE "+name+" SET log_parameter_max_length = 0")
				nodes := holdfastBank(b, url, c.nodes)
				apis, _ := startBanks(b, v.binary, c.nodes, func(n int) []string { return append(nodes(n), "-views", strconv.Itoa(c.views)) })
				openAccounts(b, connectBank(b, url, apis).clients, fewAccounts)
				// If the start was slow, slices are followed separately for a minute.
				time.Sleep(time.Minute + 2*postgres.DefaultIdleTimeout)
				watch, most := session(b), 0
				for b.Loop() {
					statements, pings := logged(b)
					for end := time.Now().Add(watched); time.Now().Before(end); time.Sleep(time.Second) {
						most = max(most, connections(b, watch))
					}
					nowStatements, nowPings := logged(b)
					b.ReportMetric(float64(nowStatements-statements)/watched.Seconds(), "statements/s")
					b.ReportMetric(float64(nowPings-pings)/watched.Seconds(), "pings/s")
				}
				b.ReportMetric(float64(most), "connections")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// logged returns the number of statements in the server's log, and separately that of empty ones.
func logged(tb testing.TB) (statements, pings int) {
	tb.Helper()
	log, err := os.ReadFile(filepath.Join(server.Dir, "log"))
	if err != nil {
		tb.Fatal(err)
	}
	pings = bytes.Count(log, []byte("statement: -- ping"))
	return bytes.Count(log, []byte("LOG:  execute ")) + bytes.Count(log, []byte("LOG:  statement: ")) - pings, pings
}

// BenchmarkTypicalCost compares the processor time per request of the typical mix with the baseline. It measures the
// database and the nodes separately, and depends less on the machine's other work than a rate does.
func BenchmarkTypicalCost(b *testing.B) {
	var sides []turns.Side
	var banks []*testBank
	spent := map[*testBank]time.Duration{}
	for _, v := range builds(b) {
		bank := startHoldfast(b, v.binary, "-api", "-views", "1", "-in-memory", "1500").withHistories(typicalAccounts)
		side, nodes := bank.side(v.name, 0, bankLoad{bankClients, zipf(), 0.2}), turns.Processor(0, bank.pids...)
		run := side.Run
		side.Run = func(d time.Duration) float64 {
			before := nodes()
			defer func() { spent[bank] += nodes() - before }()
			return run(d)
		}
		sides, banks = append(sides, side), append(banks, bank)
	}

	for b.Loop() {
		reportBanks(b, sides)
	}
	for i, bank := range banks {
		b.ReportMetric(float64(spent[bank].Microseconds())/float64(bank.calls), "µs-of-nodes-"+sides[i].Name)
	}
}
