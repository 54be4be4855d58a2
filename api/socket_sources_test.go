package api_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
)

// One socket reads a list of messages and two values. Each part has its own numbers and its own watch.
func TestSocketMerge(t *testing.T) {
	var scoreQueries atomic.Int32
	cursors, scores := sharding.NewType[int]("cursor"), sharding.NewType[int]("score")
	set := func(state *int, n int) (int, error) { *state = n; return n, nil }
	move, score := sharding.Handle(cursors, "set", set), sharding.Handle(scores, "set", set)
	cursor := sharding.Query(cursors, "get", func(n, _ int) (int, error) {
		if n < 0 {
			return 0, errPager
		}
		return n, nil
	})
	points := sharding.Query(scores, "get", func(n, _ int) (int, error) { scoreQueries.Add(1); return n, nil })
	label := func(name string) func(int) string { return func(n int) string { return fmt.Sprint(name, " ", n) } }
	send := api.Merge(pagerTexts, api.Merge(api.Latest(cursor, label("cursor")), api.Latest(points, label("score"))))

	runSockets(t, []sharding.Entity{cursors, scores}, func(m *api.Mux) {
		api.Socket(m, "GET /rooms/{id}", api.SocketConfig[int, string, string]{Send: send})
	}, func(p *paging, _ *prometheus.Registry) {
		ctx := p.Context()
		ask := func(m sharding.Method[int, int], n int) {
			if _, err := m.Ask(ctx, p, "1", n); err != nil {
				p.Fatal(err)
			}
		}
		k, first := p.open("/rooms/1"), []string{}
		for range 2 {
			_, data, _ := k.Read(ctx) // an error leaves it empty
			first = append(first, string(data))
		}

		slices.Sort(first)
		if !slices.Equal(first, []string{"cursor 0", "score 0"}) {
			p.Fatalf("got %q, want both current values", first)
		}
		time.Sleep(3 * time.Second)
		before, began := scoreQueries.Load(), time.Now()
		for n := 1; n <= 20; n++ {
			ask(move, n)
			k.want(fmt.Sprint("cursor ", n))
		}
		if repeats, took := scoreQueries.Load()-before, time.Since(began); repeats > 0 || took > 2*time.Second {
			p.Errorf("20 moves took %v and %d queries of the score, want at most 2 s and none", took, repeats)
		}

		ask(move, 20) // an equal value is not sent again
		p.page("1", "a", "b")
		k.want("a", "b")
		ask(score, 7)
		k.want("score 7")

		all, err := send.Ask(ctx, p, "1", 0)
		if want := []api.Numbered[string]{{N: 3, Message: "a"}, {N: 6, Message: "b"}, {N: 1, Message: "cursor 20"}, {N: 2, Message: "score 7"}}; !slices.Equal(all, want) {
			p.Errorf("Ask: got %v, %v, want %v", all, err, want)
		}
		ask(move, -1)
		k.want("4409 no-pager")
	})
}

func TestSocketAdaptersRejectMisuse(t *testing.T) {
	for want, f := range map[string]func(){
		"Latest: the method must be a query": func() { api.Latest(changePager, func(pager) int { return 0 }) },
		"Latest: the function must not be":   func() { api.Latest[int, []api.Numbered[string], int](pagerTexts, nil) },
		"Merge: at least one query":          func() { api.Merge[int, string]() },
		"Merge: the query must not be nil":   func() { api.Merge[int, string](pagerTexts, nil) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the panic %q, want %q", got, want)
				}
			}()
			f()
		}()
	}
}
