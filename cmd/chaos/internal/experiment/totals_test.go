package experiment

import (
	"cmp"
	"fmt"
	"net/http"
	"testing"
	"time"
)

// failWrites returns a bank whose first four writes in the kill get an error, although two of them take effect.
func failWrites(status int, body string) func(*bank, call) (int, string) {
	failed := 0
	return func(b *bank, q call) (int, string) {
		if b.changes != 2 || q.amount == 0 || failed == 4 {
			return b.serveCorrectly(q)
		}

		failed++
		if failed%2 == 0 {
			b.serveCorrectly(q)
		}
		return status, body
	}
}

func TestCorrectTotals(t *testing.T) {
	runBanks(t, []bankCase{
		{name: "rejected writes", file: sharedAccount, want: `passed.*1 total matches the additions: \d+ acknowledged, 0 unknown, \d\d rejected`},
		{name: "earlier data", file: sharedAccount, edits: []string{"@id = {{$guid}}", "@id = old"}, want: "passed"},
		{name: "decimals", file: sharedAccount, edits: []string{"100", "0.1", "-150", "-0.07"}, want: "passed"},
		{name: "shared keys", file: sharedAccount, edits: []string{"Key: {{$guid}}\n\n{{in}}", "Key: {{id}}\n\n{{in}}"}, want: "passed.*: 1 acknowledged"},
		{name: "retries", file: sharedAccount, edits: []string{"-150", "-1"}, serve: failWrites(504, ""), want: "passed.*acknowledged, 0 unknown"},
		{name: "no keys", file: sharedAccount, edits: []string{keyHeader, ""}, serve: failWrites(504, ""), want: "passed.*acknowledged, 4 unknown"},
		{name: "only accepted", file: sharedAccount, edits: []string{keyHeader, ""}, serve: failWrites(202, ""), want: "passed.*acknowledged, 4 unknown"},
		{
			name: "rejection after change", file: sharedAccount, edits: []string{"@in =", "# @status 409\n@in ="},
			serve: failWrites(409, `{"mayHaveRun":true}`), want: "passed.*acknowledged, 4 unknown",
		},
		{name: "rejected retry", file: sharedAccount, edits: []string{"-150", "-1"}, want: "passed.*acknowledged, 1 unknown", serve: func(b *bank, q call) (int, string) {
			if b.seen[q.key] != "" {
				return http.StatusConflict, ""
			}
			status, body := b.serveCorrectly(q)
			if b.changes == 2 && q.amount < 0 && b.isFirst("timeout") {
				b.seen[q.key] = "applied"
				status = http.StatusGatewayTimeout
			}
			return status, body
		}},
		{name: "last 128 keys", file: sharedAccount, second: "stop", want: `passed.*\d\d repeated writes`, serve: func(b *bank, q call) (int, string) {
			if q.key != "" && !b.keys[q.key] {
				delete(b.keys, b.seen[fmt.Sprint(len(b.seen)-128)])
				b.seen[fmt.Sprint(len(b.seen))] = q.key
			}
			return b.serveCorrectly(q)
		}},
		{name: "late view", file: sharedAccount, want: `passed.*rejected; \d reads? w\w+ wrong at first`, edits: []string{"-150", "-1"}, serve: func(b *bank, q call) (int, string) {
			second := int(b.run.now().Seconds())
			if q.amount == 0 {
				for i := second - 10; i >= 0; i-- {
					if body := b.seen[fmt.Sprint(i)]; body != "" {
						return http.StatusOK, body
					}
				}
				return http.StatusOK, "{}"
			}

			status, body := b.serveCorrectly(q)
			_, b.seen[fmt.Sprint(second)] = b.serveCorrectly(call{account: q.account})
			return status, body
		}},
	})
}

func TestTotalsOfUsers(t *testing.T) {
	const file = `@user = {{$guid}}
# @adds 100 to $.balance in account
POST /me
User: {{user}}
Idempotency-Key: 1

100
###
# @name account
GET /me
User: {{user}}
`
	scopeKeys := func(b *bank, q call) (int, string) {
		q.key += q.user
		return b.serveCorrectly(q)
	}
	scopeAccounts := func(b *bank, q call) (int, string) {
		q.account += q.user
		return scopeKeys(b, q)
	}

	runBanks(t, []bankCase{
		{name: "own accounts", file: file, edits: []string{"GET /me", "GET /me#{{user}}"}, serve: scopeAccounts, want: `passed.*\d\d totals match the`},
		{name: "own keys", file: file, edits: []string{"POST /me", "POST /me#{{user}}"}, serve: scopeKeys, want: `passed.*1 total matches the additions: \d+\d ack`},
		{name: "no fragment", file: file, serve: scopeKeys, want: `failed.*initial value 0 \(status 404\).*#{{user}}`},
	})
}

func TestPartialTransfer(t *testing.T) {
	file := "# @status 409\n# @adds 100 to $.balance in other\n" + sharedAccount + "###\n# @name other\nGET /{{id}}#other\n"
	edits := []string{"-150", "-1e9"}
	runBanks(t, []bankCase{
		{name: "may have run", file: file, edits: edits, serve: failWrites(409, `{"mayHaveRun":true}`), want: `passed.*warning: \d rejected write[^\n]*effect \(line 8\)`},
		{
			name: "constant sum", file: sharedAccount, edits: []string{"@adds {{out}}", "@adds 0"}, want: `failed.*session:[^<]*status 409[^\n]*during fault 2`,
			serve: func(b *bank, q call) (int, string) {
				if q.amount >= 0 {
					return b.serveCorrectly(q)
				}
				if b.changes == 2 && b.isFirst("debit") {
					b.serveCorrectly(q)
					return http.StatusConflict, `{"mayHaveRun":true}`
				}
				return http.StatusOK, ""
			},
		},
		{name: "timeout", file: file, edits: edits, serve: failWrites(504, `{"mayHaveRun":true}`), want: `passed.*</h1>\s*<p class="about"`},
	})
}

func TestSharedDirectivesInTitles(t *testing.T) {
	const shared = "passed.*1 total matches"
	runBanks(t, []bankCase{
		{name: "directives", file: sharedAccount, edits: []string{"# @shared", "### @shared", "# @adds {{in}}", "### @adds {{in}}"}, want: shared},
		{name: "prose", file: "### @shared by all users\n### @adds $5 to the account\n" + sharedAccount, want: shared},
	})
}

func TestWrongTotals(t *testing.T) {
	runBanks(t, []bankCase{
		{name: "read, add and write", file: sharedAccount, edits: []string{"-150", "-1"}, want: `failed.*totals of shared entities +1 violation\n`, serve: func(b *bank, q call) (int, string) {
			if before := b.balances[q.account]; q.amount != 0 {
				b.delay(time.Millisecond)
				b.balances[q.account] = before
			}
			return b.serveCorrectly(q)
		}},
		{name: "cache in one node", file: sharedAccount, edits: []string{"-150", "-1"}, want: "failed.*correct total", serve: func(b *bank, q call) (int, string) {
			status, body := b.serveCorrectly(q)
			if q.amount == 0 && q.node == "c" {
				body = cmp.Or(b.seen[q.account], body)
				b.seen[q.account] = body
			}
			return status, body
		}},
		{name: "one small loss", file: sharedAccount, edits: []string{"100", "0.00000001"}, want: `failed.*\$.balance is 0.00000\d+\n`, serve: func(b *bank, q call) (int, string) {
			if b.changes == 2 && q.amount > 0 && b.isFirst("loss") {
				return http.StatusOK, ""
			}
			return b.serveCorrectly(q)
		}},
		{
			name: "rejection with effect", file: sharedAccount, edits: []string{"@in =", "# @status 409\n@in ="},
			serve: failWrites(409, `{"mayHaveRun":false}`), want: "failed.*correct total",
		},
		{name: "misread until the rollback", file: sharedAccount, edits: []string{"@id = {{$guid}}", "@id = old"}, want: "failed.*correct total.*new build", serve: func(b *bank, q call) (int, string) {
			if q.amount == 0 && (b.changes == 1 || b.changes == 2) {
				return http.StatusOK, fmt.Sprintf(`{"balance":%v}`, b.balances[q.account]-100)
			}
			return b.serveCorrectly(q)
		}},
		{name: "wrong field", file: sharedAccount, edits: []string{"$.balance", "$.cents"}, want: `no fault was injected.*contained a number at \$.cents`},
	})
}
