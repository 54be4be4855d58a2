package main

import (
	"bufio"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

// want sends a request, and checks that the response has the status and contains the text.
func (u user) want(method, path, body string, status int, text string) {
	u.t.Helper()
	if got := u.do(method, path, body); !strings.HasPrefix(got, fmt.Sprint(status, " ")) || !strings.Contains(got, text) {
		u.t.Errorf("%s %s: got %s, want %d with %s", method, path, got, status, text)
	}
}

// follow reads a stream, reconnecting as a browser does, until a line contains the text.
func (u user) follow(path, text string) {
	u.t.Helper()
	waittest.Until(u.t, text+" in the stream "+path, func() bool {
		response, err := u.open("", http.MethodGet, u.next()+path+"?access_token="+u.token, "", "Accept", "text/event-stream")
		if err != nil {
			return false
		}
		defer func() { _ = response.Body.Close() }()
		defer time.AfterFunc(waittest.Limit(u.t), func() { _ = response.Body.Close() }).Stop()
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if strings.Contains(lines.Text(), text) {
				return true
			}
		}
		return false
	})
}

func (c *cluster) deliver(deliveries ...Delivery) {
	for _, d := range deliveries {
		if err := c.queue.Deliver(c.t.Context(), d); err != nil {
			c.t.Error(err)
		}
	}
}

// awaitDeliveries waits until the shop has acknowledged all messages.
func (c *cluster) awaitDeliveries() {
	waittest.Until(c.t, "all deliveries", func() bool {
		consumer, err := c.queue.Consumer(c.t.Context(), "WAREHOUSE", "shop")
		return err == nil && consumer.CachedInfo().NumPending == 0 && consumer.CachedInfo().NumAckPending == 0
	})
}

// published returns the sorted IDs in the messages about orders.
func (c *cluster) published() (ids []string) {
	stream, err := c.queue.Stream(c.t.Context(), "ORDERS")
	if err != nil {
		c.t.Fatal(err)
	}
	for seq := range stream.CachedInfo().State.Msgs {
		var placed struct{ ID string }
		m, err := stream.GetMsg(c.t.Context(), seq+1)
		if err == nil {
			err = json.Unmarshal(m.Data, &placed)
		}
		if err != nil {
			c.t.Fatal(err)
		}
		ids = append(ids, placed.ID)
	}
	slices.Sort(ids)
	return ids
}

// Each node is killed while customers order and deliveries arrive. Every order and delivery must
// take effect once, in the entities, the view and the queue.
func TestShopWhileNodesCrash(t *testing.T) {
	const supply = 1_000_000
	c := startCluster(t)
	boss := c.signIn("a", "boss", true)
	c.deliver(Delivery{"1", "a", "mug", supply, 300}, Delivery{"2", "a", "cup", supply, 100}, Delivery{"3", "a", "mug", -1, 0}, Delivery{})
	c.awaitDeliveries()

	var mu sync.Mutex
	var placed []string
	count := func() int { mu.Lock(); defer mu.Unlock(); return len(placed) }
	var stop atomic.Bool
	var customers sync.WaitGroup
	defer customers.Wait()
	defer stop.Store(true)

	for _, name := range []string{"anna", "ben", "cleo"} {
		customers.Go(func() {
			u := c.signIn("a", name, false)
			for n := 0; !stop.Load(); n++ {
				id := fmt.Sprintf("a/%s/%d", name, n)
				u.want(http.MethodPut, "/cart/mug", `{"quantity":2}`, http.StatusOK, "")
				u.want(http.MethodPut, "/cart/cup", `{"quantity":1}`, http.StatusOK, "")
				u.want(http.MethodPut, fmt.Sprint("/orders/", n), "", http.StatusOK, `"total":700`)
				c.deliver(Delivery{id, "a", "plate", 1, 50}, Delivery{id, "a", "plate", 1, 50})
				mu.Lock()
				placed = append(placed, id)
				mu.Unlock()
				time.Sleep(200 * time.Millisecond) // limits the load
			}
		})
	}

	for i := range c.processes {
		before := count()
		waittest.Until(t, "more orders", func() bool { return count() >= before+6 })
		c.crash(i)
		c.awaitReady()
	}

	stop.Store(true)
	customers.Wait()

	slices.Sort(placed)
	t.Logf("%d orders", len(placed))
	c.awaitDeliveries()
	for sku, free := range map[string]int{"mug": supply - 2*len(placed), "cup": supply - len(placed), "plate": len(placed)} {
		boss.want(http.MethodGet, "/stock/"+sku, "", http.StatusOK, fmt.Sprintf(`"free":%d,`, free))
	}

	waittest.Until(t, "all messages", func() bool { return len(c.published()) >= len(placed) })
	if got := c.published(); !slices.Equal(got, placed) {
		t.Errorf("got messages for %v, want %v", got, placed)
	}
	waittest.Until(t, "all orders in the view", func() bool { return slices.Equal(boss.listed(), placed) })
	checkRules(c)
}

// listed returns the IDs of all orders in the view.
func (u user) listed() (ids []string) {
	for after := ""; ; after = ids[len(ids)-1] {
		var rows []Row
		response := u.do(http.MethodGet, "/orders?sku=mug&after="+after, "")
		if err := json.Unmarshal([]byte(strings.TrimPrefix(response, "200 ")), &rows); err != nil {
			u.t.Fatalf("got %s, want a list", response)
		}
		if len(rows) == 0 {
			return ids
		}
		for _, row := range rows {
			ids = append(ids, row.ID)
		}
	}
}

// checkRules checks logins, tenants, rejected orders and the live page in a new tenant.
func checkRules(c *cluster) {
	anna, boss := c.signIn("b", "anna", false), c.signIn("b", "boss", true)
	user{c, ""}.want(http.MethodGet, "/", "", http.StatusOK, "EventSource")
	user{c, ""}.want(http.MethodGet, "/stock/mug", "", http.StatusUnauthorized, "")
	anna.want(http.MethodGet, "/orders", "", http.StatusForbidden, "staff-only")
	anna.want(http.MethodGet, "/stock/mug", "", http.StatusOK, `"free":0`)
	anna.want(http.MethodGet, "/orders/0", "", http.StatusNotFound, "")
	boss.want(http.MethodGet, "/orders", "", http.StatusOK, "[]")

	var pages sync.WaitGroup
	defer pages.Wait()
	pages.Go(func() { boss.follow("/stock/mug", `"free":3`) })
	pages.Go(func() { boss.follow("/orders", "b/anna/1") })
	c.deliver(Delivery{"1", "b", "mug", 5, 300})
	c.awaitDeliveries()
	anna.want(http.MethodPut, "/orders/1", "", http.StatusConflict, "empty-cart")
	anna.want(http.MethodPut, "/cart/mug", `{"quantity":2}`, http.StatusOK, "")
	anna.want(http.MethodPut, "/cart/vase", `{"quantity":1}`, http.StatusOK, "")
	anna.want(http.MethodPut, "/orders/1", "", http.StatusConflict, "out-of-stock")
	anna.want(http.MethodGet, "/stock/mug", "", http.StatusOK, `"free":5`)
	anna.want(http.MethodPut, "/cart/vase", `{"quantity":0}`, http.StatusOK, "")
	for range 2 {
		anna.want(http.MethodPut, "/orders/1", "", http.StatusOK, `"total":600`)
	}

	boss.want(http.MethodGet, "/orders/1", "", http.StatusNotFound, "")
	pages.Wait()
	boss.want(http.MethodPost, "/stock/mug/corrections", `{"from":5,"to":2,"reason":"broken"}`, http.StatusConflict, "3 are free")
	boss.want(http.MethodPost, "/stock/mug/corrections", `{"from":3,"to":2,"reason":"broken"}`, http.StatusOK, `"free":2`)
	boss.follow("/stock/mug/history", `"free":2`)
}

// The limit applies to each customer, whichever nodes receive the requests.
func TestRateLimit(t *testing.T) {
	flags.Secret = testSecret
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{stocks, carts, orders, buckets}, Handler: routes}, func(c *holdfasttest.Cluster) {
		get := func(name string) int {
			token, _ := signIn(testSecret, "a", name, false)
			r, _ := http.NewRequestWithContext(c.Context(), http.MethodGet, "http://shop/cart?access_token="+token, nil)
			response, err := c.Client().Do(r)
			if err != nil {
				c.Fatal(err)
			}
			_ = response.Body.Close()
			return response.StatusCode
		}
		accepted := 0
		for accepted < 10*burst && get("anna") == http.StatusOK {
			accepted++
		}
		if other := get("ben"); accepted < burst || accepted == 10*burst || other != http.StatusOK {
			c.Errorf("got %d requests before the limit and status %d for another customer, want about %d and 200", accepted, other, burst)
		}
	})
}

// Virtual time starts on January 1, 2000, at 1:00 in Berlin.
func TestNightlyJob(t *testing.T) {
	nightly := schedule.New("close-day", "1 1 * * *", "Europe/Berlin", closeDay)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{nightly}}, func(c *holdfasttest.Cluster) {
		db = openReports(c)
		defer func() { _ = db.Close() }()
		midnight := time.Date(1999, time.December, 31, 23, 0, 0, 0, time.UTC).UnixMilli()
		for i, placed := range []int64{midnight - 1000, midnight - 1, midnight} {
			if _, err := db.ExecContext(c.Context(), `INSERT INTO shop_orders VALUES ('a', $1, 'anna', 'mug', 300, $2)`, i, placed); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(90 * time.Second)
		var got string
		err := db.QueryRowContext(c.Context(), `SELECT day || ' ' || orders || ' ' || total FROM shop_days`).Scan(&got)
		if want := "1999-12-31 2 600"; err != nil || got != want {
			c.Errorf("got %q, %v, want %q", got, err, want)
		}
	})
}

func openReports(c *holdfasttest.Cluster) *sql.DB {
	reports, err := sqlite.OpenView(c.Context(), filepath.Join(c.TempDir(), "views"))
	for i := 0; i < len(schema) && err == nil; i++ {
		_, err = reports.ExecContext(c.Context(), schema[i])
	}
	if err != nil {
		c.Fatal(err)
	}
	return reports
}
