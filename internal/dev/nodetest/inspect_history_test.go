package nodetest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	pouch struct {
		Sum   int
		Owner seal.Sealed `json:",omitzero"`
	}
	pouchMove struct {
		Amount int         `json:"amount" required:"true" maximum:"1000"`
		Times  int         `json:"times,omitempty"`
		Owner  seal.Sealed `json:"owner,omitzero"`
	}
)

type pouches struct {
	*persistence.Type[pouch, pouchMove]

	move, erase sharding.Method[pouchMove, int]
}

func (p pouch) sum() int { return p.Sum }

func newPouches() pouches {
	t := persistence.NewType("pouch", func(p pouch, m pouchMove) pouch { return pouch{p.Sum + m.Amount, m.Owner} })
	t.Shards = 4
	move := func(p pouch, m pouchMove) (events []pouchMove, err error) {
		if p.Sum+m.Amount < 0 {
			return nil, fmt.Errorf("%w: only %d left", sharding.Reject("short"), p.Sum)
		}
		for range max(m.Times, 1) {
			events = append(events, pouchMove{Amount: m.Amount, Owner: m.Owner})
		}
		return events, nil
	}
	return pouches{t, persistence.Handle(t, "move", move, pouch.sum), persistence.Erase(t, "erase", move, pouch.sum)}
}

// story returns a page of a history in the form "1:key -short:key 2:".
func (in *inspection) story(id, query string) (text string, page httpapi.EntityHistory) {
	in.t.Helper()
	if err := json.Unmarshal([]byte(in.want(entityPath("/history", "pouch", id)+query, "", 200, "events")), &page); err != nil {
		in.t.Fatal(err)
	}
	var parts []string
	for _, e := range page.Events {
		parts = append(parts, fmt.Sprint(e.Seq, ":", e.Key))
	}
	for _, r := range page.Rejections {
		parts = append(parts, fmt.Sprint("-", r.After, ":", r.Key))
	}
	return strings.Join(parts, " "), page
}

func TestHistoryWithKeysAndRejections(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p := newPouches()
		in := inspect(t, l, newBank(), p.Type)
		var times []string // each precedes a command
		for _, c := range []struct {
			key  string
			move pouchMove
		}{
			{"r0", pouchMove{Amount: -1}},
			{"a§scope", pouchMove{Amount: 10, Times: 2}},
			{"", pouchMove{Amount: 5}},
			{"r3", pouchMove{Amount: -99}},
			{"b", pouchMove{Amount: 1}},
			{"r4", pouchMove{Amount: -99}},
		} {
			times = append(times, url.QueryEscape(time.Now().Format(time.RFC3339Nano)))
			time.Sleep(time.Second)
			ctx := t.Context()
			if c.key != "" {
				ctx = sharding.CommandID(ctx, c.key)
			}
			_, _ = p.move.Ask(ctx, in.nodes[0], "t/a", c.move) // the history shows the outcome
			time.Sleep(time.Second)
		}

		for query, want := range map[string]string{
			"":                     "1:a 2:a 3: 4:b -0:r0 -3:r3 -4:r4",
			"&limit=3":             "1:a 2:a 3: -0:r0 -3:r3 more",
			"&after=3":             "4:b -4:r4 earlier",
			"&newest=true&limit=2": "3: 4:b -3:r3 -4:r4 earlier",
			"&since=" + times[3]:   "4:b -3:r3 -4:r4",
			"&since=" + times[5]:   "-4:r4",
			"&until=" + times[1]:   "-0:r0",
			"&until=" + times[0]:   "",

			"&since=" + times[2] + "&until=" + times[4]: "3: -3:r3",
			"&newest=true&limit=1&until=" + times[3]:    "3: earlier",
		} {
			got, page := in.story("t/a", query)
			if page.More {
				got += " more"
			}
			if page.Earlier {
				got += " earlier"
			}
			if got != want {
				t.Errorf("%s: got %q, want %q", query, got, want)
			}
		}

		path := entityPath("/history", "pouch", "t/a")
		in.want(path+"&state=true&until="+times[3], "", 200, `"state":{"json":{"Sum":25}}`)
		in.want(path, "", 200, `"key":"r3","method":"move","code":"short","text":"only 25 left"`)
		in.want(path+"&state=true&until="+times[0], "", 200, `"state":{"note":"there is no event up to that time`)
		in.want(path+"&state=true", "", 400, "state requires until")

		// An erasure also removes the old keys, rejections and states.
		mustAsk(in, p.erase, "t/a", pouchMove{Amount: 7})
		if got, page := in.story("t/a", ""); got != "5:" || page.Deleted != 4 {
			t.Errorf("after an erasure: got %q and %d deleted events, want only the new event", got, page.Deleted)
		}
		in.want(path+"&state=true&until="+times[3], "", 200, `"events":[]`, `"rejections":[]`, `"state":{"note":"the state at that time is unknown`)
	})
}

func TestHistoryOfLongEntity(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p := newPouches()
		in := inspect(t, l, newBank(), p.Type)
		for _, n := range []int{1, 2, 4, 56, 1, 700} {
			mustAsk(in, p.move, "a", pouchMove{Amount: 1, Times: n})
			if _, page := in.story("a", "&newest=true&limit=1"); len(page.Events) != 1 || page.More {
				t.Errorf("after %d more events: got %+v, want the last one", n, page)
			}
		}
		if got, _ := in.story("a", "&newest=true&limit=2"); got != "763: 764:" {
			t.Errorf("got %q, want the events 763 and 764", got)
		}

		// A page of large events keeps the requested end.
		for range 6 {
			mustAsk(in, p.move, "large", pouchMove{Amount: 1, Owner: seal.Sealed{Data: make([]byte, 300<<10)}})
		}
		for query, want := range map[string]string{"": "1: 2: 3:", "&newest=true": "4: 5: 6:"} {
			if got, page := in.story("large", query); got != want || page.More == page.Earlier {
				t.Errorf("%q: got %q, more %v, earlier %v, want %q", query, got, page.More, page.Earlier, want)
			}
		}
	})
}

// The first entity of a transaction records its rejection, which may come from another tenant.
func TestHistoryOfRejectedTransaction(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b := newBank()
		tills := persistence.NewType("till", func(int, int) int { return 0 })
		refuse := persistence.Handle(tills, "refuse", func(int, empty) ([]int, error) {
			return nil, fmt.Errorf("%w: private reason", sharding.Reject("closed"))
		}, func(int) empty { return empty{} })
		in := inspect(t, l, b, tills)
		for _, id := range []string{"t/till", "u/till"} {
			ctx := sharding.CommandID(t.Context(), "with-"+id[:1])
			if persistence.Transact(ctx, in.nodes[0], b.deposit.On("t/a", deposit{1}, nil), refuse.On(id, empty{}, nil)) == nil {
				t.Fatal("the transaction succeeded")
			}
		}
		in.want(entityPath("/history", "account", "t/a"), "", 200,
			`"key":"with-t","code":"closed","text":"private reason","by":"till/t/till"}`, `"key":"with-u","code":"closed","text":""}`)
	})
}

func TestFindEntityInTenants(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b := newBank()
		in := inspect(t, l, b)
		for i := range 250 {
			mustAsk(in, b.deposit, fmt.Sprint("big/", i), deposit{1})
		}
		for _, id := range []string{"42", "big-2/42", "big0", "other/421", "zed/42"} {
			mustAsk(in, b.deposit, id, deposit{1})
		}

		var found []string
		for page := (httpapi.EntityPage{}); ; {
			if err := json.Unmarshal([]byte(in.want("/cluster/entities?type=account&id=42&limit=1&after="+page.Next, "", 200, "ids")), &page); err != nil {
				t.Fatal(err)
			}
			found = append(found, page.IDs...)
			if page.Next == "" {
				break
			}
		}
		if got, want := strings.Join(found, " "), "42 big-2/42 big/42 zed/42"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestFindWorkflowOfEvent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p := newPouches()
		fills := workflow.New("fill", func(ctx context.Context, w *workflow.Run, _ empty) (int, error) {
			if _, err := p.move.Ask(ctx, w, "a", pouchMove{Amount: 1}); err != nil {
				return 0, err
			}
			return workflow.Step(ctx, w, "nested", func(ctx context.Context) (int, error) {
				return p.move.Ask(ctx, sharding.RouterOf(ctx), "a", pouchMove{Amount: 1})
			})
		})
		fills.Shards = 4
		in := inspect(t, l, newBank(), p.Type, fills)
		for _, id := range []string{"w0", "w1"} {
			if _, err := fills.Run(t.Context(), in.nodes[0], id, empty{}); err != nil {
				t.Fatal(err)
			}
		}

		got, page := in.story("a", "")
		if len(page.Events) != 4 {
			t.Fatalf("got %s, want 4 events", got)
		}
		for i, e := range page.Events {
			in.want("/cluster/entities?type=fill&sent="+url.QueryEscape(e.Key), "", 200, fmt.Sprintf(`"ids":["w%d"]`, i/2))
		}
	})
}

func TestPreviewHasNoEffect(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p, b := newPouches(), newBank()
		persistence.Effect(p.Type, func(_ context.Context, _ persistence.Result[pouch], events []pouchMove) {
			if events[0].Amount != 10 {
				t.Error("the effect has run for a preview")
			}
		})
		persistence.HandleResult(p.Type, "forward", func(context.Context, persistence.Result[pouch], empty) ([]pouchMove, error) {
			t.Error("a function with a context has run for a preview")
			return nil, nil
		}, func(persistence.Result[pouch]) empty { return empty{} })
		persistence.Handle(p.Type, "crash", func(pouch, empty) ([]pouchMove, error) { panic("boom") }, pouch.sum)
		texts := persistence.NewType("text", func(_ int, text string) int { return len(text) })
		write := func(_, n int) ([]string, error) { return []string{strings.Repeat("x", n)}, nil }
		persistence.Handle(texts, "write", write, func(n int) string { return strings.Repeat("y", 2*n) })
		persistence.Handle(texts, "append", write, func(n int) int { return n })
		in := inspect(t, l, b, p.Type, texts)

		owner, err := seal.Seal(t.Context(), seal.New(seal.InJournal(memory.New()), seal.Config{}), "eve", "plaintext")
		if err != nil {
			t.Fatal(err)
		}
		mustAsk(in, p.move, "a", pouchMove{Amount: 10, Owner: owner})
		started := in.started("pouch")

		const previews = "/cluster/entity/previews"
		call := func(method, request string) string {
			return fmt.Sprintf(`{"type":"pouch","id":"a","method":%q,"request":%s,"commandId":"c","reason":"r"}`, method, request)
		}
		in.want(previews, call("move", `{"amount":-3,"times":2}`), 200, `"seq":2`, `"seq":3`, `"state":{"json":{"Sum":4}}`, `"reply":{"json":4}`)
		in.want(previews, call("erase", `{"amount":1}`), 200, `"state":{"json":{"Sum":1}}`)
		in.want(previews, call("move", `{"amount":-11}`), 409, "only 10 left")
		in.want(previews, call("forward", `{}`), 409, "receives a context")
		in.want(previews, call("crash", `{}`), 500, "boom", `"mayHaveRun":false`)
		in.want(previews, `{"type":"account","id":"a","method":"balance","request":{}}`, 409, "is a query")
		in.want(previews, `{"type":"pouch","id":"new","method":"move","request":{"amount":2}}`, 200, `"seq":1`)
		for _, path := range []string{previews, "/cluster/entity/calls"} {
			in.want(path, call("move", `{}`), 422, `\"amount\" is required`)
			in.want(path, call("move", `{"amount":1001}`), 422, "1001 is greater than 1000")
			for method, size := range map[string]int{"write": 600_000, "append": 2_000_000} { // a large reply, and a large event
				body := fmt.Sprintf(`{"type":"text","id":"a","method":%q,"request":%d,"commandId":"c","reason":"r"}`, method, size)
				in.want(path, body, 413, "text/a", "nothing was written")
			}
		}

		if got, _ := in.story("a", ""); got != "1:" || in.started("pouch") != started {
			t.Errorf("got the history %q and %d started entities, want no change", got, in.started("pouch")-started)
		}
		in.want("/cluster/entities?type=pouch", "", 200, `"ids":["a"]`)
		now := url.QueryEscape(time.Now().Format(time.RFC3339Nano))
		if got := in.want(entityPath("/history", "pouch", "a")+"&state=true&until="+now, "", 200, `"Owner":{"of":"eve"`); strings.Contains(got, "plaintext") {
			t.Errorf("a sealed value is shown: %s", got)
		}
	})
}
