//go:build observability

package telemetry_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// promtool runs Prometheus's own checker, which HOLDFAST_PROMTOOL names.
func promtool(t *testing.T, dir string, args ...string) {
	t.Helper()
	tool := os.Getenv("HOLDFAST_PROMTOOL")
	if tool == "" {
		tool = "promtool"
	}
	cmd := exec.CommandContext(t.Context(), tool, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("promtool %s: %v (it is in Debian's package prometheus; '.ci/run observability' gets it)\n%s", strings.Join(args, " "), err, out)
	}
}

const deployed = "../../deploy/observability"

func TestPromtoolAcceptsTheAlerts(t *testing.T) {
	promtool(t, deployed, "check", "rules", "alerts.yaml")
	promtool(t, deployed, "test", "rules", "alerts_test.yaml")
}

// TestPromtoolAcceptsTheDashboard has every expression checked as a recording rule.
func TestPromtoolAcceptsTheDashboard(t *testing.T) {
	data, err := os.ReadFile(filepath.Join(deployed, "grafana-dashboard.json"))
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}

	var rules strings.Builder
	rules.WriteString("groups:\n- name: dashboard\n  rules:\n")
	n := 0
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			expr := strings.NewReplacer("$__rate_interval", "1m", "$job", ".*", "$instance", ".*", "$type", ".*").Replace(target.Expr)
			fmt.Fprintf(&rules, "  - record: panel_%d\n    expr: %q\n", n, expr)
			n++
		}
	}

	if n == 0 {
		t.Fatal("the dashboard has no expression")
	}
	path := filepath.Join(t.TempDir(), "dashboard.yaml")
	if err := os.WriteFile(path, []byte(rules.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, ".", "check", "rules", path)
}
