// Timers is a service whose in-memory entities record their timers. A test builds it with two releases.
package main

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/sharding"
)

// A clock records the deadlines of its pending timers, and how often each timer has fired.
type clock struct {
	Due   map[string]time.Time
	Fired map[string]int
	Early int
}

type alarm struct {
	Name   string
	Millis int
}

func startTimer(ctx context.Context, name string, due time.Time) error {
	return sharding.StartTimer(ctx, sharding.Timer{Name: name, After: max(time.Until(due), 1), Method: "ring", Request: name})
}

func setAlarm(ctx context.Context, _ string, c *clock, a alarm) (int, error) {
	if c.Fired == nil {
		c.Due, c.Fired = map[string]time.Time{}, map[string]int{}
	}
	c.Due[a.Name], c.Fired[a.Name] = time.Now().Add(time.Duration(a.Millis)*time.Millisecond), 0
	return 0, startTimer(ctx, a.Name, c.Due[a.Name])
}

func (c *clock) ring(name string) (int, error) {
	if time.Now().Before(c.Due[name]) {
		c.Early++
	}
	delete(c.Due, name)
	c.Fired[name]++
	return 0, nil
}

// restartTimers follows the guide's recipe, but only for the entities whose IDs ask for it.
func restartTimers(ctx context.Context, id string, c *clock) (err error) {
	if strings.HasPrefix(id, "recipe") {
		for name, due := range c.Due {
			err = errors.Join(err, startTimer(ctx, name, due))
		}
	}
	return err
}

func main() {
	clocks := sharding.NewType[clock]("clock")
	clocks.Shards, clocks.Handoff, clocks.PassivateAfter = 30, sharding.HandoffTransfer, -1
	if setting := reflect.ValueOf(clocks).Elem().FieldByName("TransferTimers"); setting.IsValid() {
		setting.SetBool(true)
	}

	sharding.OnStart(clocks, restartTimers)
	sharding.Handle(clocks, "ring", (*clock).ring)
	set := sharding.HandleContext(clocks, "set", setAlarm)
	read := sharding.Query(clocks, "read", func(c clock, _ struct{}) (clock, error) { return c, nil })

	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /set/{id}", set)
		api.Handle(m, "POST /read/{id}", read)
		return m
	}
	app.Main(holdfast.Config{Cluster: "timers", Entities: []sharding.Entity{clocks}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}
