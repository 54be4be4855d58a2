//go:build system || compat || record

package compat

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
)

const (
	// buyers buy at once, each so many times from one show before it goes on to the next.
	buyers, perShow = 4, 25
	// showSeats are fewer than the buyers want, so that some purchases are refused.
	showSeats = buyers*perShow*3/2 - 20
)

// TestRolloutAndRollbackUnderLoad has the second release of a service take the place
// of the first one, back, and again, node by node: with a renamed event field, more fields in
// states, a new command, a new entity type and a step more in a workflow. No request fails but
// those that only the second release knows, no seat is sold twice, and no customer pays twice.
func TestRolloutAndRollbackUnderLoad(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	dependOnSources(t)
	takeSeatsBack(t, buildtest.Program(t, "internal/dev/compat/seats"), buildtest.Program(t, "internal/dev/compat/seats", "-tags=release2"))
}

func takeSeatsBack(t *testing.T, first, second string) {
	t.Helper()
	dir := t.TempDir()
	b := newBoxOffice(t, second, "sqlite://"+filepath.Join(dir, "seats.db"))
	for range fleetNodes {
		b.start(first)
	}

	b.sell()
	b.giveAway()
	b.update("to release 2", second)
	b.serveMore()
	b.update("back to release 1", first)
	b.serveMore()
	b.update("to release 2 again", second)
	b.serveMore()
	b.close()
	b.forget("0-0", filepath.Join(dir, "seats.db"))
}

// boxOffice is the service with its clients and the provider of its payments.
type boxOffice struct {
	*fleet

	second  string // the program that knows gifts and news
	clients sync.WaitGroup
	stop    context.CancelFunc
	running context.Context //nolint:containedctx // of the clients
	sold    atomic.Int64

	mu sync.Mutex
	// tickets have the seats of each purchase that was answered, none if it was refused.
	tickets map[string]ticket
	// gifts are purchases that only the second release knows, and news who subscribed to them.
	gifts, news map[string]order
	// charges and mails are by purchase and by mail.
	charges map[string]int
	calls   int
}

type (
	order struct {
		Customer string `json:"customer"`
		Show     string `json:"show"`
		Count    int    `json:"count"`
		From     string `json:"from,omitempty"`
	}
	ticket struct {
		order

		Seats []int `json:"seats"`
		Price int   `json:"price"`
	}
)

func newBoxOffice(t *testing.T, second, store string) *boxOffice {
	t.Helper()
	b := &boxOffice{second: second, tickets: map[string]ticket{}, gifts: map[string]order{}, news: map[string]order{}, charges: map[string]int{}}
	provider := httptest.NewServer(http.HandlerFunc(b.provide))
	t.Cleanup(provider.Close)
	b.fleet = newFleet(t, "-store="+store, "-view="+filepath.Join(t.TempDir(), "view.db"), "-pay="+provider.URL)
	b.running, b.stop = context.WithCancel(context.Background())
	t.Cleanup(func() {
		b.stop()
		b.clients.Wait()
	})
	return b
}

// provide is the payment provider. It does everything once for each key, fails now and then after
// it has, and says of some charges later that they are paid.
func (b *boxOffice) provide(w http.ResponseWriter, r *http.Request) {
	key := r.Header.Get("Idempotency-Key")
	var body struct{ Amount int }
	_ = json.NewDecoder(r.Body).Decode(&body) // a mail has none
	b.mu.Lock()
	defer b.mu.Unlock()

	b.calls++
	pending := false
	switch r.URL.Path {
	case "/charges":
		_, known := b.charges[key]
		b.charges[key] = body.Amount
		if !known && b.calls%5 == 0 {
			pending = true
			b.clients.Go(func() { //nolint:contextcheck // it is told whatever becomes of the request
				if status, text := b.ask(b.anyNode(), http.MethodPost, "/payments/"+key, "", struct{}{}, nil); status != http.StatusOK {
					b.t.Errorf("payment %s: got status %d: %s", key, status, text)
				}
			})
		}
	case "/void":
		delete(b.charges, key)
	}

	if b.calls%11 == 0 && !pending {
		http.Error(w, "try again", http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"id": key, "pending": pending}) // the node has left
}

func anyRelease(*process) bool { return true }

func (b *boxOffice) isSecond(n *process) bool { return n.program == b.second }

func (b *boxOffice) anyNode() *process { return b.pick(context.Background(), anyRelease) }

// ask sends a request to a node from pick. Status 0 means that there was no answer.
func (b *boxOffice) ask(n *process, method, path, key string, in, out any) (status int, text string) {
	defer n.RUnlock()
	return b.request(context.Background(), n, method, path, key, in, out)
}

func (b *boxOffice) request(ctx context.Context, n *process, method, path, key string, in, out any) (status int, text string) {
	body, err := json.Marshal(in)
	if err != nil {
		return 0, err.Error()
	}
	if in == nil {
		body = nil
	}

	req, err := http.NewRequestWithContext(ctx, method, n.service()+path, bytes.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("Content-Type", "application/json")
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}

	r, err := b.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer r.Body.Close() //nolint:errcheck // it was only read

	answer, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode == http.StatusOK && out != nil {
		err = json.Unmarshal(answer, out)
	}
	if err != nil {
		return 0, err.Error()
	}
	return r.StatusCode, string(answer)
}

// must is ask for what no release may refuse.
func (b *boxOffice) must(method, path, key string, in, out any, codes ...string) bool {
	status, text := b.ask(b.anyNode(), method, path, key, in, out)
	if status == http.StatusOK || (status == http.StatusConflict && slices.ContainsFunc(codes, func(code string) bool { return strings.Contains(text, code) })) {
		return true
	}
	b.t.Errorf("%s %s: got status %d: %s", method, path, status, text)
	return false
}

// sell has buyers buy without pause, from the shows that are open, until the office closes.
func (b *boxOffice) sell() {
	for c := range buyers {
		b.clients.Go(func() {
			for i := 0; b.running.Err() == nil; i++ {
				who, o := fmt.Sprintf("/customers/%d-%d", c, i/10), order{Customer: fmt.Sprintf("%d-%d", c, i/10), Show: fmt.Sprint(i / perShow), Count: 1 + i%2}
				if (i%perShow == 0 && !b.must(http.MethodPut, "/shows/"+o.Show, "", map[string]int{"price": 100, "seats": showSeats}, nil, "show-exists")) ||
					(i%10 == 0 && !b.must(http.MethodPut, who, "register", map[string]string{"name": "Ann", "email": o.Customer + "@example.com"}, nil)) ||
					!b.buy(fmt.Sprintf("%d-%d", c, i), o) {
					return
				}
				b.sold.Add(1)
			}
		})
	}
}

func (b *boxOffice) buy(id string, o order) bool {
	got := ticket{order: o}
	if !b.must(http.MethodPut, "/purchases/"+id, "", o, &got, "seats-taken") {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tickets[id] = got
	return true
}

// giveAway uses what only the second release knows, while there is a node that has it. Such a
// request may fail when the release is taken back. Then nobody knows whether it has run.
func (b *boxOffice) giveAway() {
	b.clients.Go(func() {
		for i := 0; ; i++ {
			n := b.pick(b.running, b.isSecond)
			if n == nil {
				return
			}
			who := fmt.Sprintf("0-%d", b.sold.Load()/buyers/10/2)
			o := order{Customer: who, Show: "0", Count: 1, From: "Eve"}
			ctx, cancel := context.WithTimeout(b.running, 2*time.Second)
			id := fmt.Sprint("gift-", i)
			b.request(ctx, n, http.MethodPut, "/purchases/"+id, "", o, nil)
			status, _ := b.request(ctx, n, http.MethodPost, "/customers/"+who+"/news", "", nil, nil)
			cancel()
			n.RUnlock()

			b.mu.Lock()
			b.gifts[id] = o
			if status == http.StatusOK {
				b.news[who] = o
			}
			b.mu.Unlock()
		}
	})
}

// serveMore waits until the present release has sold something.
func (b *boxOffice) serveMore() {
	b.t.Helper()
	until := b.sold.Load() + buyers*perShow
	for b.sold.Load() < until && !b.t.Failed() {
		time.Sleep(10 * time.Millisecond)
	}
}

// close ends the clients and checks what they got.
func (b *boxOffice) close() {
	b.t.Helper()
	b.stop()
	b.clients.Wait()
	b.t.Logf("%d purchases, %d gifts", len(b.tickets), len(b.gifts))
	// The other gifts may all have been refused, or have ended at the first release.
	b.must(http.MethodPut, "/shows/last", "", map[string]int{"price": 100, "seats": showSeats}, nil)
	b.gifts["gift-last"] = order{Customer: "0-0", Show: "last", Count: 1, From: "Eve"}
	for id, o := range b.gifts { // those that waited for this release have gone on
		b.buy(id, o)
	}

	owner, shows := map[string]string{}, map[string]int{}
	for id, got := range b.tickets {
		if paid := b.charges[id]; paid != got.Price || paid != 100*len(got.Seats) {
			b.t.Errorf("purchase %s of %d seats: got charged %d, want %d", id, len(got.Seats), paid, got.Price)
		}
		for _, no := range got.Seats {
			seat := fmt.Sprint(got.Show, "/", no)
			if other := owner[seat]; other != "" {
				b.t.Errorf("seat %s is sold twice: by %s and %s", seat, id, other)
			}
			owner[seat] = id
		}
		shows[got.Show] += len(got.Seats)
	}

	if len(b.charges) > len(b.tickets) {
		b.t.Errorf("got %d charges of %d purchases", len(b.charges), len(b.tickets))
	}
	b.checkShows(owner, shows)
	b.checkCustomers()
}

// forget has a customer erased, and looks for the address in all files of the store.
func (b *boxOffice) forget(customer, store string) {
	b.t.Helper()
	address := customer + "@example.com"
	if len(persistencetest.Find(b.t, address, store+"*")) == 0 {
		b.t.Errorf("%s is in no file of the store before the customer is erased", address)
	}
	b.must(http.MethodDelete, "/customers/"+customer, "forget", nil, nil)
	waittest.Until(b.t, "the address of the customer to be gone from the log", func() bool { return len(persistencetest.Find(b.t, address, store+"-wal*")) == 0 })
	waittest.Until(b.t, "the address of the customer to be gone from the store", func() bool {
		return len(persistencetest.Find(b.t, address, store+"*")) == 0 || b.vacuum(store)
	})
}

// vacuum does what the manual says about copies that SQLite leaves in the free part of a page. It returns
// false, so that the caller looks again.
func (b *boxOffice) vacuum(store string) bool {
	b.t.Helper()
	db, err := sql.Open("sqlite", "file:"+store+"?_pragma=busy_timeout(10000)")
	if err != nil {
		b.t.Fatal(err)
	}
	_, err = db.ExecContext(b.t.Context(), "VACUUM; PRAGMA wal_checkpoint(TRUNCATE)")
	if err := errors.Join(err, db.Close()); err != nil {
		b.t.Logf("vacuum: %v", err) // the nodes write; it is tried again
	}
	return false
}

// checkShows compares the shows, and the view of them, with what was sold.
func (b *boxOffice) checkShows(owner map[string]string, shows map[string]int) {
	b.t.Helper()
	for show, sold := range shows {
		var plan []string
		var now struct{ Free, Held, Sold int }
		if !b.must(http.MethodGet, "/shows/"+show+"/seats", "", nil, &plan) || !b.must(http.MethodGet, "/shows/"+show, "", nil, &now) {
			return
		}
		for i, by := range plan {
			if want := owner[fmt.Sprint(show, "/", i+1)]; by != want {
				b.t.Errorf("seat %d of show %s: got %q, want %q", i+1, show, by, want)
			}
		}
		if now.Free != showSeats-sold || now.Held != 0 || now.Sold != sold {
			b.t.Errorf("show %s: got %+v, want %d sold of %d", show, now, sold, showSeats)
		}
	}

	waittest.Until(b.t, "the view to have all that was sold", func() bool {
		var free map[string]int
		b.must(http.MethodGet, "/shows", "", nil, &free)
		for show, sold := range shows {
			if free[show] != showSeats-sold {
				return false
			}
		}
		return true
	})
}

// checkCustomers looks whether each one has the bookings, and still wants the news.
func (b *boxOffice) checkCustomers() {
	b.t.Helper()
	bought, gifts := map[string][]string{}, 0
	for id, got := range b.tickets {
		bought[got.Customer] = append(bought[got.Customer], id)
		if got.From != "" && len(got.Seats) > 0 {
			gifts++
		}
	}

	for who, want := range bought {
		var c struct {
			Bookings []struct{ Purchase string }
			News     bool
		}
		if !b.must(http.MethodGet, "/customers/"+who, "", nil, &c) {
			return
		}

		var got []string
		for _, booking := range c.Bookings {
			got = append(got, booking.Purchase)
		}
		want = slices.DeleteFunc(want, func(id string) bool { return len(b.tickets[id].Seats) == 0 })
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			b.t.Errorf("bookings of customer %s: got %v, want %v", who, got, want)
		}
		if _, wanted := b.news[who]; wanted && !c.News {
			b.t.Errorf("customer %s gets no news any more", who)
		}
	}

	// Some purchases may have ended at the first release, which knows no gifts.
	thanks := 0
	b.must(http.MethodGet, "/customers/Eve/gifts", "", nil, &thanks)
	if thanks < 1 || thanks > gifts {
		b.t.Errorf("got thanked for %d gifts, want 1 to %d", thanks, gifts)
	}
}
