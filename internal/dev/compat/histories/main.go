// Command histories has two types that take frequent snapshots. The type "pruned" also deletes its old events. The
// program is also built with the latest release.
package main

import (
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
)

type (
	total struct{ Sum int }
	added struct{ Amount int }
)

func declare(cfg *holdfast.Config, name string, keepEvents time.Duration) (addRoutes func(*api.Mux)) {
	t := persistence.NewType(name, func(s total, e added) total { return total{s.Sum + e.Amount} })
	t.Shards, t.SnapshotEvery, t.KeepEvents = 4, 3, keepEvents
	cfg.Entities = append(cfg.Entities, t)

	sum := func(s total) int { return s.Sum }
	decide := func(_ total, amount int) ([]added, error) {
		if amount == 0 {
			return nil, nil
		}
		return []added{{amount}}, nil
	}
	add := persistence.Handle(t, "add", decide, sum)
	erase := persistence.Erase(t, "erase", decide, sum)
	renew := persistence.Renew(t, "renew", decide, sum)

	return func(m *api.Mux) {
		api.Handle(m, "POST /"+name+"/{id}/add", add)
		api.Handle(m, "POST /"+name+"/{id}/erase", erase)
		api.Handle(m, "POST /"+name+"/{id}/renew", renew)
	}
}

func main() {
	cfg := holdfast.Config{Cluster: "histories"}
	whole, pruned := declare(&cfg, "whole", 0), declare(&cfg, "pruned", time.Second)
	cfg.HTTP = &holdfast.HTTP{Handler: func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		whole(m)
		pruned(m)
		return m
	}}
	app.Main(cfg, nil)
}
