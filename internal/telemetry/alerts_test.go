//go:build observability

package telemetry_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// life is what becomes of a node, in scrapes of 15 s. It joins two scrapes after its start,
// and drains before it ends unless it crashes.
type life struct {
	starts, drains, ends int
	generation           int
}

const (
	never  = 1 << 20
	joins  = 2  // scrapes after the start
	length = 60 // scrapes, which are a quarter of an hour
)

func (l life) there(i int) bool { return i >= l.starts && i < l.ends }
func (l life) up(i int) bool    { return l.there(i) && i >= l.starts+joins && i < l.drains }

// cluster is one job.
type cluster []life

// leader is the oldest node that is up.
func (c cluster) leader(i int) int { return slices.IndexFunc(c, func(l life) bool { return l.up(i) }) }

// moves says whether a node has just begun to drain, and others have to wait for its shards.
func (c cluster) moves(i int) bool {
	return c.leader(i) >= 0 && slices.ContainsFunc(c, func(l life) bool { return l.drains == i && l.ends > i })
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// metrics of node n at scrape i, as a healthy node has them.
func (c cluster) metrics(n, i int) map[string]int {
	l := c[n]
	worked := max(0, min(i, l.drains)-l.starts-joins)
	left, generation, margin := 0, l.generation, 3
	for _, other := range c {
		left += number(other.ends <= i && other.ends > l.starts)
	}
	if i < l.starts+joins {
		generation, margin = 0, -60
	}
	if i == l.ends-1 && l.drains < l.ends {
		margin = -60
	}

	hopeless := 0 // requests that arrive when nobody will serve them any more
	if c.leader(i) < 0 && i >= l.drains {
		hopeless = 90
	}
	return map[string]int{
		`holdfast_leader{%s}`:                                   number(c.leader(i) == n),
		`holdfast_generation{%s}`:                               generation,
		`holdfast_session_margin_seconds{%s}`:                   margin,
		`holdfast_ready{%s}`:                                    number(l.up(i)),
		`holdfast_draining{%s}`:                                 number(i >= l.drains),
		`holdfast_drained{%s}`:                                  0,
		`holdfast_members{%s,holdfast_member_status="down"}`:    0,
		`holdfast_raft_index{%s,holdfast_raft_log="committed"}`: 5000 * number(generation > 0),
		`holdfast_raft_index{%s,holdfast_raft_log="applied"}`:   5000 * number(generation > 0),
		// A scrape can hit the milliseconds in which calls wait for a shard that moves.
		`holdfast_calls_buffered{%s,holdfast_entity_type="account"}`:                                                        5000 * number(c.moves(i)),
		`holdfast_asks_total{%s,holdfast_entity_type="account",holdfast_outcome="ok"}`:                                      1000 * worked,
		`holdfast_asks_total{%s,holdfast_entity_type="account",holdfast_outcome="unavailable"}`:                             hopeless,
		`holdfast_ask_duration_seconds_bucket{%s,holdfast_entity_type="account",le="0.01"}`:                                 1000 * worked,
		`holdfast_ask_duration_seconds_bucket{%s,holdfast_entity_type="account",le="+Inf"}`:                                 1000 * worked,
		`holdfast_calls_overloaded_total{%s,holdfast_entity_type="account"}`:                                                0,
		`holdfast_mailbox_longest{%s,holdfast_entity_type="account"}`:                                                       3,
		`holdfast_handoffs_total{%s,holdfast_entity_type="account",holdfast_outcome="cut"}`:                                 0,
		`holdfast_handoffs_total{%s,holdfast_entity_type="account",holdfast_outcome="drained"}`:                             100 * number(i > l.drains),
		`holdfast_tells_lost_total{%s,holdfast_entity_type="account"}`:                                                      0,
		`holdfast_journal_operation_duration_seconds_count{%s,db_operation_name="append",holdfast_outcome="ok"}`:            1000 * worked,
		`holdfast_journal_operation_duration_seconds_bucket{%s,db_operation_name="append",holdfast_outcome="ok",le="0.01"}`: 1000 * worked,
		`holdfast_journal_operation_duration_seconds_bucket{%s,db_operation_name="append",holdfast_outcome="ok",le="+Inf"}`: 1000 * worked,
		`holdfast_journal_operation_duration_seconds_count{%s,db_operation_name="command",holdfast_outcome="unavailable"}`:  hopeless,
		`holdfast_lane_failures_total{%s,holdfast_lane_class="control"}`:                                                    left,
		`holdfast_lane_failures_total{%s,holdfast_lane_class="data"}`:                                                       left,
		`holdfast_workflows{%s,holdfast_entity_type="transfer",holdfast_workflow_stage="blocked"}`:                          0,
	}
}

// way is how the metrics come to Prometheus.
type way struct {
	name string
	// labels of a node.
	labels string
	// gone is the value after the last one.
	gone string
}

func ways() []way {
	return []way{
		{"scraped", `job="bank",instance="node-%d"`, "stale"},
		{"behind a collector that names all nodes alike", `job="bank",instance="127.0.0.1:9002",task="%d"`, "stale"},
		{"pushed", `job="bank",instance="id-%d"`, "_"},
	}
}

type inputSeries struct {
	Series string `json:"series"`
	Values string `json:"values"`
}

func (c cluster) series(w way) (out []inputSeries) {
	for n, l := range c {
		values := map[string][]string{}
		for i := range length {
			for name, v := range c.metrics(n, i) {
				text := fmt.Sprint(v)
				switch {
				case i == l.ends:
					text = w.gone
				case !l.there(i):
					text = "_"
				}
				values[name] = append(values[name], text)
			}
		}

		for name, v := range values {
			out = append(out, inputSeries{fmt.Sprintf(name, fmt.Sprintf(w.labels, n)), strings.Join(v, " ")})
		}
	}
	return out
}

type sample struct {
	Labels string `json:"labels"`
	Value  int    `json:"value"`
}

type exprTest struct {
	Expr    string   `json:"expr"`
	At      string   `json:"eval_time"`
	Samples []sample `json:"exp_samples"`
}

// fires wants these alerts, and no others, to fire at some time in the window before at.
func fires(at, window string, alerts ...string) exprTest {
	e := exprTest{Expr: `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[` + window + `]))`, At: at}
	for _, a := range alerts {
		e.Samples = append(e.Samples, sample{fmt.Sprintf("{alertname=%q}", a), 1})
	}
	return e
}

func TestPromtoolFiresOnlyExpectedAlerts(t *testing.T) {
	alerts, err := filepath.Abs(filepath.Join(deployed, "alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	running := life{drains: never, ends: never, generation: 7, starts: -joins}
	stops := func(l life, drains, ends int) life { l.drains, l.ends = drains, ends; return l }
	starts := func(at, generation int) life {
		return life{starts: at, drains: never, ends: never, generation: generation}
	}
	for _, tt := range []struct {
		name    string
		cluster cluster
		want    []exprTest
	}{
		{"a cluster starts", cluster{starts(1, 7), starts(2, 7), starts(2, 7)}, []exprTest{fires("15m", "15m")}},
		{
			"a rolling update",
			cluster{stops(running, 12, 14), stops(running, 20, 22), stops(running, 28, 30), starts(8, 7), starts(16, 7), starts(24, 7)},
			[]exprTest{fires("15m", "15m")},
		},
		{
			"all nodes are stopped in order",
			cluster{stops(running, 20, 21), stops(running, 20, 22), stops(running, 20, 23)},
			[]exprTest{fires("3h", "3h")},
		},
		{
			"a node crashes, and the others are stopped in order later",
			cluster{stops(running, never, 8), stops(running, 40, 41), stops(running, 40, 42)},
			[]exprTest{fires("3h", "3h")},
		},
		{
			"all nodes are stopped in order and started again",
			cluster{stops(running, 20, 21), stops(running, 20, 21), starts(23, 8), starts(23, 8)},
			[]exprTest{fires("15m", "15m")},
		},
		{
			"one of three nodes crashes and is replaced",
			cluster{stops(running, never, 20), running, running, starts(24, 7)},
			[]exprTest{fires("15m", "15m")},
		},
		{
			"all nodes crash", // after 5 minutes
			cluster{stops(running, never, 20), stops(running, never, 20), stops(running, never, 20)},
			[]exprTest{fires("5m45s", "5m45s"), fires("8m", "8m", "HoldfastClusterGone"), fires("1h", "15s", "HoldfastClusterGone"), fires("3h", "110m")},
		},
		{
			"all nodes crash during a rolling update",
			cluster{stops(running, 18, 22), stops(running, never, 20), stops(running, never, 20)},
			[]exprTest{fires("8m", "8m", "HoldfastClusterGone"), fires("1h", "15s", "HoldfastClusterGone")},
		},
		{
			"all nodes crash and are replaced",
			cluster{stops(running, never, 20), stops(running, never, 20), starts(22, 8), starts(22, 8)},
			[]exprTest{fires("15m", "15m")},
		},
	} {
		for _, w := range ways() {
			t.Run(tt.name+", "+w.name, func(t *testing.T) {
				t.Parallel()
				data, err := json.Marshal(map[string]any{
					"rule_files": []string{alerts}, "evaluation_interval": "15s",
					"tests": []any{map[string]any{"interval": "15s", "input_series": tt.cluster.series(w), "promql_expr_test": tt.want}},
				})
				if err != nil {
					t.Fatal(err)
				}
				path := filepath.Join(t.TempDir(), "test.yaml")
				if err := os.WriteFile(path, data, 0o600); err != nil {
					t.Fatal(err)
				}
				promtool(t, ".", "test", "rules", path)
			})
		}
	}
}

// TestPromtoolSeesEachAlertFire wants a case for each in alerts_test.yaml, which promtool runs.
func TestPromtoolSeesEachAlertFire(t *testing.T) {
	read := func(name string) string {
		data, err := os.ReadFile(filepath.Join(deployed, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	tests := read("alerts_test.yaml")
	for _, alert := range regexp.MustCompile(`(?m)- alert: (\w+)$`).FindAllStringSubmatch(read("alerts.yaml"), -1) {
		if !regexp.MustCompile(`alertname: ` + alert[1] + `\n\s+eval_time: \w+\n\s+exp_alerts:\n\s+- `).MatchString(tests) {
			t.Errorf("alerts_test.yaml has no case in which %s fires", alert[1])
		}
		if !regexp.MustCompile(`alertname: ` + alert[1] + `, eval_time: \w+, exp_alerts: \[\]`).MatchString(tests) {
			t.Errorf("alerts_test.yaml has no case in which %s is silent", alert[1])
		}
	}
}
