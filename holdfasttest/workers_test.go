package holdfasttest_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/actor"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// The guides quote the programs in this file.

// Album is an entity that delegates slow work to a local actor.
type Album struct {
	Thumbnails []string
	Worker     actor.Ref[string] `json:"-"`
}

// resizer is the worker of one album.
type resizer struct{ report func(thumbnail string) error }

func (r resizer) Receive(_ *actor.Context[string], photo string) error {
	time.Sleep(time.Second) // the slow work
	return r.report("small-" + photo)
}

func TestEntityWithWorkerActor(t *testing.T) {
	albums := sharding.NewType[Album]("album")
	albums.Handoff = sharding.HandoffTransfer
	upload := sharding.Handle(albums, "upload", func(a *Album, photo string) (struct{}, error) {
		if err := a.Worker.Tell(photo); err != nil {
			return struct{}{}, sharding.Reject("busy")
		}
		return struct{}{}, nil
	})
	resized := sharding.Handle(albums, "resized", func(a *Album, thumbnail string) (struct{}, error) {
		a.Thumbnails = append(a.Thumbnails, thumbnail)
		return struct{}{}, nil
	})
	sharding.OnStart(albums, func(ctx context.Context, id string, a *Album) (err error) {
		life := sharding.Lifetime(ctx)
		report := func(thumbnail string) error { return resized.Tell(life, sharding.RouterOf(life), id, thumbnail) }
		a.Worker, err = actor.Spawn(holdfast.NodeOf(ctx).Actors(), actor.Props[string]{
			New: func() actor.Behavior[string] { return resizer{report} }, MaxRestarts: 3,
		})
		context.AfterFunc(life, a.Worker.Stop) // OnStop does not run after a failure
		return err
	})
	sharding.OnStop(albums, func(ctx context.Context, _ string, a *Album) {
		_ = a.Worker.Drain(ctx) // finishes the queued photos, until ctx is done
	})

	list := sharding.Query(albums, "list", func(a Album, _ struct{}) ([]string, error) { return a.Thumbnails, nil })
	fail := sharding.Handle(albums, "fail", func(*Album, struct{}) (int, error) { return 0, errors.New("planned") })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{albums}}, func(c *holdfasttest.Cluster) {
		for _, photo := range []string{"a", "b"} {
			if _, err := upload.Ask(c.Context(), c, "trip", photo); err != nil {
				c.Fatal(err)
			}
			c.Replace(ownerOf(c, "album", "trip"))
		}
		if got, err := list.Ask(c.Context(), c, "trip", struct{}{}); fmt.Sprint(got) != "[small-a small-b]" {
			c.Errorf("got %v, %v, want both thumbnails", got, err)
		}
		_, err := fail.Ask(c.Context(), c, "trip", struct{}{})
		time.Sleep(time.Second)
		if got := c.Node(ownerOf(c, "album", "trip")).Actors().Actors(); got != 0 {
			c.Errorf("got %d actors after %v, want none", got, err)
		}
	})
}

// Group is a set of devices.
type Group struct{ Devices []string }

func TestFanOutDoesNotBlockEntity(t *testing.T) {
	devices := sharding.NewType[int]("device")
	read := sharding.HandleContext(devices, "read", func(_ context.Context, id string, _ *int, _ struct{}) (int, error) {
		if id == "slow" {
			time.Sleep(5 * time.Second)
		}
		return 21, nil
	})
	groups := sharding.NewType[Group]("group")
	groups.Handoff = sharding.HandoffTransfer
	join := sharding.Handle(groups, "join", func(g *Group, id string) (int, error) {
		g.Devices = append(g.Devices, id)
		return len(g.Devices), nil
	})
	readAll := sharding.HandleContext(groups, "read-all", func(ctx context.Context, _ string, g *Group, _ struct{}) ([]*int, error) {
		ctx, cancel := context.WithTimeout(sharding.Lifetime(ctx), 3*time.Second)
		readings := make([]*int, len(g.Devices)) // nil for a device that has not replied
		var wg sync.WaitGroup
		for i, id := range g.Devices {
			wg.Go(func() { // must not use g
				if v, err := read.Ask(ctx, sharding.RouterOf(ctx), id, struct{}{}); err == nil {
					readings[i] = &v
				}
			})
		}
		return nil, sharding.Later(func(reply func(any, error)) {
			go func() {
				defer cancel()
				wg.Wait()
				reply(readings, nil)
			}()
		})
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{devices, groups}}, func(c *holdfasttest.Cluster) {
		add := func(id string) {
			ctx, cancel := context.WithTimeout(c.Context(), 100*time.Millisecond)
			defer cancel()
			if _, err := join.Ask(ctx, c, "hall", id); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		add("fast")
		add("slow")
		c.Go(func(ctx context.Context) {
			if got, err := readAll.Ask(ctx, c, "hall", struct{}{}); len(got) != 2 || got[0] == nil || got[1] != nil {
				c.Errorf("got %v, %v, want only the first reading", got, err)
			}
		})
		time.Sleep(time.Second)
		add("late")
	})
}
