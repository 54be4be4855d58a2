// Command shop is the service whose rolling updates are tested. It is built with this
// release of Holdfast and with the one before, so it uses nothing that is newer.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

// patience is how long a request may take: as long as a whole update on a busy machine.
const patience = 5 * time.Minute

type balance struct{ Sum int }

type booked struct{ Amount int }

// deposit is the request of the first release of the shop, noted that of the second.
type (
	deposit struct{ Amount int }
	noted   struct {
		Amount int
		Note   string
	}
)

type method = func(ctx context.Context, r sharding.Router, id string, n int) (int, error)

func main() {
	port := flag.Int("port", 0, "management `port`; the next two are those of the cluster and the service")
	contacts := flag.String("contacts", "", "management `addresses` of nodes that may be there")
	store := flag.String("store", "", "`URL` of the journal")
	version := flag.String("version", "1", "`version` of the deployment")
	second := flag.Bool("second", false, "be the second release: with orders, refunds and notes")
	flag.Parse()
	if err := run(*port, *contacts, *store, *version, *second); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(max(1, holdfast.ExitCode(err)))
	}
}

func run(port int, contacts, store, version string, second bool) error {
	entities, methods := shop(second)
	nodes := strings.Split(contacts, ",")
	found, err := static.Parse(nodes...)
	if err != nil {
		return err
	}
	ctx := context.Background()
	n, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "shop", Entities: entities, Host: "127.0.0.1", ManagementPort: port, ClusterPort: port + 1, AppVersion: version,
		OpenJournal: func(ctx context.Context) (journal.Journal, error) {
			return open.Open(ctx, store, open.Config{Create: true})
		},
		Discovery: found, ProbeInterval: 100 * time.Millisecond,
		Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, StableMargin: time.Second},
		DrainIdle: 100 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		HTTP: &holdfast.HTTP{Addr: fmt.Sprintf("127.0.0.1:%d", port+2), Handler: func(n *holdfast.Node) http.Handler { return handler(n, methods) }},
	})
	if err != nil {
		return err
	}
	return n.ShutdownOnSignals(ctx, os.Exit)
}

// shop returns the entity types of a release and their methods by path.
func shop(second bool) ([]sharding.Entity, map[string]method) {
	book := func(_ balance, amount int) ([]booked, error) { return []booked{{amount}}, nil }
	sum := func(b balance) int { return b.Sum }
	apply := func(b balance, e booked) balance { return balance{b.Sum + e.Amount} }
	accounts := persistence.NewType("account", apply)
	read := persistence.Query(accounts, "balance", func(b balance, _ int) (int, error) { return b.Sum, nil })
	methods := map[string]method{"/balance": read.Ask}
	parcels := parcelType(accounts, methods)
	if !second {
		put := persistence.Handle(accounts, "deposit", func(b balance, d deposit) ([]booked, error) { return book(b, d.Amount) }, sum)
		methods["/deposit"] = func(ctx context.Context, r sharding.Router, id string, n int) (int, error) {
			return put.Ask(ctx, r, id, deposit{n})
		}
		return []sharding.Entity{accounts, parcels}, methods
	}
	put := persistence.Handle(accounts, "deposit", func(b balance, d noted) ([]booked, error) { return book(b, d.Amount) }, sum)
	methods["/deposit"] = func(ctx context.Context, r sharding.Router, id string, n int) (int, error) {
		return put.Ask(ctx, r, id, noted{n, "thanks"})
	}
	methods["/refund"] = persistence.Handle(accounts, "refund", func(b balance, n int) ([]booked, error) { return book(b, -n) }, sum).Ask
	orders := persistence.NewType("order", apply)
	methods["/order"] = persistence.Handle(orders, "order", book, sum).Ask
	return []sharding.Entity{accounts, parcels, orders}, methods
}

// parcelType returns a type whose command calls others: the account "a9" gets its price, and then
// "a8", which refuses the parcel "a1", is to insure it.
func parcelType(accounts *persistence.Type[balance, booked], methods map[string]method) sharding.Entity {
	sum := func(b balance) int { return b.Sum }
	pay := persistence.Handle(accounts, "pay", func(_ balance, n int) ([]booked, error) { return []booked{{n}}, nil }, sum)
	insure := persistence.Handle(accounts, "insure", func(_ balance, parcel string) ([]booked, error) {
		if parcel == "a1" {
			return nil, errRefused
		}
		return nil, nil
	}, sum)
	parcels := persistence.NewType("parcel", func(b balance, e booked) balance { return balance{b.Sum + e.Amount} })
	methods["/parcel"] = persistence.HandleResult(parcels, "send", func(ctx context.Context, r persistence.Result[balance], n int) ([]booked, error) {
		if _, err := pay.Ask(ctx, self.Load(), "a9", n); err != nil {
			return nil, err
		}
		if _, err := insure.Ask(ctx, self.Load(), "a8", r.ID); err != nil {
			return nil, err
		}
		return []booked{{n}}, nil
	}, func(r persistence.Result[balance]) int { return r.State.Sum }).Ask
	return parcels
}

var errRefused = sharding.Reject("refused")

// self is the node of this process: release 1 has no sharding.RouterOf.
var self atomic.Pointer[holdfast.Node] //nolint:gochecknoglobals // of the process

func handler(n *holdfast.Node, methods map[string]method) http.Handler {
	self.Store(n)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		amount, err := strconv.Atoi(r.FormValue("n"))
		call := methods[r.URL.Path]
		if call == nil {
			err = errors.Join(err, fmt.Errorf("there is no %s", r.URL.Path))
		}
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		if key := r.FormValue("key"); key != "" {
			ctx = sharding.CommandID(ctx, key)
		}
		var sum int
		if err == nil {
			sum, err = call(ctx, n, r.FormValue("id"), amount)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_ = json.NewEncoder(w).Encode(sum) // the client has left
	})
}
