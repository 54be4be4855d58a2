// Command payments performs every operation of the exactly-once matrix in every place. It is also built with
// the latest release. It uses only the API of release 5, and the manual IDs that release 5 required.
//
// A function fails after its operations until the test creates the file NAME.open in the control directory.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

func main() {
	port := flag.Int("port", 0, "management `port`; the cluster and the service use the next two")
	contacts := flag.String("contacts", "", "management `addresses` of nodes that may be there")
	store := flag.String("store", "", "`URL` of the journal")
	control := flag.String("control", "", "`directory` that the test shares with all nodes")
	derived := flag.Bool("derived", false, "use no manual IDs, which requires release 6")
	flag.Parse()
	if err := serve(*port, *contacts, *store, newProgram(*control, *derived)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(max(1, holdfast.ExitCode(err)))
	}
}

func serve(port int, contacts, store string, p *program) error {
	ctx := context.Background()
	nodes, err := static.Parse(strings.Split(contacts, ",")...)
	if err != nil {
		return err
	}
	n, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "payments", Entities: p.entities,
		OpenJournal: func(ctx context.Context) (journal.Journal, error) {
			return open.Wait(ctx, store, open.Config{Create: true})
		},
		Host: "127.0.0.1", ManagementPort: port, ClusterPort: port + 1,
		Discovery: nodes, ProbeInterval: 100 * time.Millisecond,
		Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, StableMargin: time.Second},
		DrainIdle: 100 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		HTTP: &holdfast.HTTP{Addr: fmt.Sprintf("127.0.0.1:%d", port+2), Handler: func(n *holdfast.Node) http.Handler { return p.routes(n) }},
	})
	if err != nil {
		return err
	}
	return n.ShutdownOnSignals(ctx, os.Exit)
}
