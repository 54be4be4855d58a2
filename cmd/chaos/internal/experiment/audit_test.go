package experiment

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestOldDataOnNewBuild(t *testing.T) {
	// The new build changes its responses for the accounts that the old one has read.
	respond := func(body string) func(*bank, call) (int, string) {
		return func(b *bank, q call) (int, string) {
			if q.amount == 0 && !b.isFirst(q.account) && (b.changes == 1 || b.changes == 2) {
				return http.StatusOK, body
			}
			return b.serveCorrectly(q)
		}
	}

	runBanks(t, []bankCase{
		{name: "new field", file: ownAccount, serve: respond(`{"balance":100,"open":true}`), want: `passed.*\d reads of old data`},
		{
			name: "misread", file: ownAccount, serve: respond(`{"balance":0}`),
			want: `failed.*not checked: repeated writes.*session:.*POST.*before the faults.*>1 violation<.*"bad"><td>old data on the new build<td class="n">1`,
		},
	})
}

func TestExpectationForms(t *testing.T) {
	double := func(b *bank, q call) (int, string) {
		q.amount *= float64(1 + min(b.changes, 1))
		return b.serveCorrectly(q)
	}

	const want = `failed.*responses under load +1 violation.*{"balance":200}.*line 2, POST.*during fault 1 of 3: roll-all, update.*attempt 3, .*attempt \d\d, `
	runBanks(t, []bankCase{
		{name: "multiple lines", file: ownAccount, edits: []string{`{"balance":100}`, "{\n#  \"balance\": 100\n# }"}, serve: double, want: want},
		{name: "separator", file: ownAccount, edits: []string{"###\n#", "###"}, serve: double, want: want},
	})
}

func TestSlowAudit(t *testing.T) {
	var started, next time.Time
	runBanks(t, []bankCase{
		// The first round takes minutes, and the data settles shortly after its start.
		{name: "long round", file: ownAccount, want: "passed", serve: func(b *bank, q call) (int, string) {
			if b.changes == 3 && q.amount == 0 && !b.isFirst(q.account) {
				if started.IsZero() {
					started = time.Now()
				}
				b.delay(2 * time.Second)
			}

			status, body := b.serveCorrectly(q)
			return status, strings.Replace(body, "}", fmt.Sprintf(`,"shipped":%t}`, !started.IsZero() && time.Since(started) > 10*time.Second), 1)
		}},
		{name: "rate limit", file: ownAccount, want: "passed", serve: func(b *bank, q call) (int, string) {
			if b.changes == 4 && time.Now().Before(next) {
				return http.StatusTooManyRequests, ""
			}
			next = time.Now().Add(time.Second)
			return b.serveCorrectly(q)
		}},
	})
}

func TestReportedCoverage(t *testing.T) {
	constant := strings.ReplaceAll(ownAccount, "{{$guid}}", "7")
	runBanks(t, []bankCase{
		{name: "new IDs", file: ownAccount, want: `passed.*\d\d distinct writes, \d\d during faults.*0 reads were wrong at first.*</h1>\s*<p class="about"`},
		{name: "no expectation", file: ownAccount, edits: []string{"@expect", "about"}, want: "passed.*on the new build, of which 0 have an @expect"},
		{name: "constant IDs", file: constant, want: `passed.*1 distinct write, 0 during faults.*1 repeated write gets.*</h1>\s*<p class="missing">warning: no new write`},
		{name: "constant IDs and login", file: "POST /login\n\n1\n###\n" + constant, want: "passed.*warning: no new write with an Idempotency-Key"},
		{
			name: "no reads", file: ownAccount, edits: []string{"GET", "# @volatile\nGET"}, command: "true",
			want: "passed.*not checked: final reads on new nodes.*same response; the effect on reads is not checked",
		},
		{name: "late read", file: ownAccount, want: "passed.*1 read was wrong at first", serve: func(b *bank, q call) (int, string) {
			if q.amount == 0 && b.isFirst("read") {
				return http.StatusNotFound, ""
			}
			return b.serveCorrectly(q)
		}},
	})
}

func TestOneNodeDisagrees(t *testing.T) {
	runBanks(t, []bankCase{{name: "stale", file: ownAccount, want: "failed.*final reads after the faults +1 violation", serve: func(b *bank, q call) (int, string) {
		if b.changes == 3 && q.amount == 0 && q.node == "b" {
			return http.StatusOK, `{"balance":0}`
		}
		return b.serveCorrectly(q)
	}}})
}
