package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// This file keeps the example's original command line working. A new service does not need it.

// isShortForm reports whether the command line has no command, as in "seats -http :8080".
func isShortForm(args []string) bool {
	return len(args) == 0 || (strings.HasPrefix(args[0], "-") && args[0] != "--help" && args[0] != "--version")
}

// runShortForm runs one node on loopback and exits. Its view is always the file listing.db.
func runShortForm(p app.Program) {
	addr := flag.String("http", "127.0.0.1:8080", "address of the service")
	port := flag.Int("port", holdfast.DefaultManagementPort, "management port of this node")
	nodes := flag.String("nodes", "127.0.0.1:9002", "management addresses of all nodes, separated by commas")
	store := flag.String("store", "sqlite://seats.db", "journal")
	provider := flag.String("provider", "", "URL of the payment provider (default: a built-in one that accepts every payment)")
	flag.Parse()
	p.Config.Host, p.Config.ClusterPort = "127.0.0.1", -1
	openView = func(env *app.Env, ctx context.Context) (*sql.DB, *projection.SQL, error) {
		file, err := sqlite.OpenView(ctx, "listing.db")
		if err != nil {
			return nil, nil, err
		}
		env.Defer(file.Close)
		return file, projection.SQLite(file), nil
	}
	p.Background = func(_ context.Context, n *holdfast.Node) error {
		fmt.Fprintf(os.Stderr, "seats is at http://%s, and its dashboard at http://%s\n", *addr, n.ManagementAddr())
		return nil
	}
	if !strings.Contains(*nodes, ",") {
		p.Config.DrainIdle, p.Config.Bootstrap.StableMargin = time.Millisecond, time.Millisecond // there is no other node to wait for
	}

	os.Exit(p.Run(context.Background(), []string{
		"serve", "--api-addr=" + *addr, "--management-addr=127.0.0.1:" + strconv.Itoa(*port), "--contact-points=" + *nodes,
		"--store=" + *store, "--provider=" + *provider, "--log-format=text", "--log-level=warn",
	}, os.Stderr, os.Stderr))
}
