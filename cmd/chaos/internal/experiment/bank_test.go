package experiment

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	keyHeader = "Idempotency-Key: {{$guid}}\n"

	ownAccount = "@id = {{$guid}}\nPOST /{{id}}\n" + keyHeader + "\n100\n###\n# @expect {\"balance\":100}\nGET /{{id}}\n"

	sharedAccount = `# @shared id
@id = {{$guid}}
@in = 100
@out = -150
# @adds {{in}} to $.balance in account
POST /{{id}}
` + keyHeader + `
{{in}}
###
# @status 409
# @adds {{out}} to $.balance in account
POST /{{id}}
` + keyHeader + `
{{out}}
###
# @name account
GET /{{id}}
`
)

// bank is a service with three nodes and with balances, which cannot become negative. Its changes are numbered: 1 is a
// deployment, 2 a kill, 3 another deployment, and 4 the final replacement.
type bank struct {
	service

	balances map[string]float64
	// serve handles a request while mu is held.
	serve func(b *bank, q call) (status int, body string)
	// seen has the values that serve has chosen to keep.
	seen map[string]string
}

// call is a request to a bank. The amount of a read is zero.
type call struct {
	node, user, account, key string
	amount                   float64
}

func (*bank) Endpoints(context.Context) (all []chaos.Endpoint, _ error) {
	for _, name := range []string{"a", "b", "c"} {
		all = append(all, chaos.Endpoint{Addr: "memory://" + name, Task: name})
	}
	return all, nil
}

func (b *bank) RoundTrip(r *http.Request) (*http.Response, error) {
	text, err := io.ReadAll(r.Body)
	amount, _ := strconv.ParseFloat(string(text), 64)
	wait.Sleep(r.Context(), 10*time.Millisecond)

	b.mu.Lock()
	defer b.mu.Unlock()
	status, body := b.serve(b, call{r.URL.Host, r.Header.Get("User"), r.URL.RequestURI(), r.Header.Get("Idempotency-Key"), amount})

	w := httptest.NewRecorder()
	http.Error(w, body, status)
	return w.Result(), err
}

func (b *bank) serveCorrectly(q call) (int, string) {
	balance, exists := b.balances[q.account]
	switch {
	case q.amount == 0 && !exists:
		return http.StatusNotFound, ""
	case q.amount == 0:
		return http.StatusOK, fmt.Sprintf(`{"balance":%v}`, balance)
	case b.keys[q.key]:
		return http.StatusOK, ""
	case balance+q.amount < 0:
		return http.StatusConflict, ""
	}

	b.keys[q.key] = q.key != ""
	b.balances[q.account] += q.amount
	return http.StatusOK, ""
}

// delay lets other requests run.
func (b *bank) delay(d time.Duration) {
	b.mu.Unlock()
	defer b.mu.Lock()
	time.Sleep(d)
}

// isFirst reports whether it is called with a name for the first time.
func (b *bank) isFirst(name string) bool {
	_, found := b.seen[name]
	b.seen[name] = ""
	return !found
}

// bankCase is a run of a bank.
type bankCase struct {
	name, file string
	// edits are pairs of old and new strings in the file.
	edits   []string
	command string
	// second replaces the kill.
	second nemesis.Kind
	serve  func(b *bank, q call) (int, string)
	// want must match the verdict, which is followed by the report's text and its page.
	want string
}

func runBanks(t *testing.T, cases []bankCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

func (c *bankCase) run(t *testing.T) {
	b := &bank{balances: map[string]float64{"/old": 7000}, serve: c.serve, seen: map[string]string{}}
	b.keys = map[string]bool{}
	b.onChange = func(*service, int) {}
	if c.serve == nil {
		b.serve = (*bank).serveCorrectly
	}

	b.run = newTestRun(t, b, strings.NewReplacer(c.edits...).Replace(c.file), nemesis.RollAll, cmp.Or(c.second, nemesis.Kill), nemesis.RollAll)
	b.run.Updates = true
	b.run.Check = c.command
	result, _ := b.run.execute(t.Context())
	page, err := report.Page(result)
	if err != nil {
		t.Fatal(err)
	}

	verdict := cmp.Or(result.Incomplete, "passed")
	if !result.Sound() {
		verdict = "failed"
	}
	if got := verdict + result.Text(); !regexp.MustCompile("(?s)^" + c.want).MatchString(got + string(page)) {
		t.Errorf("got %s\nwant %s", got, c.want)
	}
}
