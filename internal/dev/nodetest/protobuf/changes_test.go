package protobuf_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	pb "github.com/holdfast-go/holdfast/internal/dev/testutil/testpb"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// These places can have a wrong result. docs/how-to/grpc-and-protobuf.md lists them, and each remedy is a separate
// place that must always be right.
const (
	inSnapshot = "snapshot"         // only check-store fails, because a node replays the events
	inStruct   = "in-memory struct" // the type also gets a warning; see TestWarnings
	inStep     = "Step"             // its workflow needs Retry
)

// An outcome lists what differs from a deployment without a change.
type outcome struct {
	// ignored is the number that check-store reports for the stored event.
	ignored string
	wrong   []string
}

// Each compatible change is right in each place, or it is reported, or the guide has a remedy.
func TestSchemaChanges(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(5)
	order := &pb.Order{Rider: "r", Coupon: "spring", Cents: 900, Seats: 2, Payment: &pb.Order_Card{Card: "visa"}}
	for _, tt := range []struct {
		change           string
		next             func(int) release
		sent             proto.Message
		update, rollback outcome
	}{
		{
			"add a field", newRelease[*pb.Added], &pb.Added{Rider: "r", Tip: 50, Seats: 2, Payment: &pb.Added_Card{Card: "visa"}},
			outcome{wrong: []string{inSnapshot, inStruct, inStep}},
			outcome{"Order.6", []string{inStep}},
		},
		{
			"rename a field", newRelease[*pb.Renamed], order,
			outcome{wrong: []string{inStruct}},
			outcome{wrong: []string{inStruct}},
		},
		{
			"reserve a field", newRelease[*pb.Reserved], order,
			outcome{wrong: []string{inStep}},
			outcome{wrong: []string{inSnapshot, inStruct, inStep}},
		},
		{
			"reserve the last field", newRelease[*pb.Reserved], &pb.Order{Rider: "r", Coupon: "spring"},
			outcome{},
			outcome{wrong: []string{inSnapshot, inStruct}},
		},
		{
			"add an enum value", newRelease[*pb.NewValue], &pb.NewValue{Rider: "r", Level: pb.NewValue_GOLD, Seats: 2},
			outcome{},
			outcome{ignored: "Level.2"},
		},
		{
			"add a oneof case", newRelease[*pb.NewCase], &pb.NewCase{Rider: "r", Seats: 2, Payment: &pb.NewCase_Wallet{Wallet: "w"}},
			outcome{wrong: []string{inSnapshot, inStruct}},
			outcome{"Order.6", []string{inStruct}},
		},
	} {
		t.Run(tt.change+"/update", func(t *testing.T) {
			sample.Select(t)
			deployRelease(t, newRelease[*pb.Order](1), tt.next(2), tt.sent, tt.update)
		})
		t.Run(tt.change+"/rollback", func(t *testing.T) { deployRelease(t, tt.next(1), newRelease[*pb.Order](2), tt.sent, tt.rollback) })
	}
}

func deployRelease(t *testing.T, from, to release, sent proto.Message, want outcome) {
	// A workflow waits at an unknown field of its input, unless that is confirmed.
	var accepted []string
	configure := func(_ int, c *holdfast.Config) { c.AcceptChanges = accepted }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: from.entities, Configure: configure}, func(c *holdfasttest.Cluster) {
		from.send(c, sent)
		time.Sleep(time.Second)

		report := checkStore(c, to.entities...)
		if strings.Contains(report, "events/ignored/event."+want.ignored) != (want.ignored != "") || strings.Contains(report, "/workflow/") {
			c.Errorf("got the report %q, want the ignored number %q and no blocked workflow", report, want.ignored)
		}
		// A snapshot with an ignored field may also be reported, because that field would become stale.
		if want.ignored == "" && strings.Contains(report, "FAIL snapshots/") != slices.Contains(want.wrong, inSnapshot) {
			c.Errorf("got the report %q, want a failure if and only if the snapshot is wrong", report)
		}

		for _, command := range regexp.MustCompile(`confirm STORE (\S+)`).FindAllStringSubmatch(report, -1) {
			accepted = append(accepted, command[1])
		}
		if waits := len(accepted) > 0; waits != (want.ignored == "Order.6") {
			c.Errorf("got the report %q, want waiting workflows if and only if a field is unknown", report)
		}

		c.Replace(0, to.entities...)
		c.Replace(1, to.entities...)
		for place, right := range to.check(c, sent) {
			if right == (place != inSnapshot && slices.Contains(want.wrong, place)) {
				c.Errorf("%s: got right = %t, want %t", place, right, !right)
			}
		}
	})
}

func checkStore(c *holdfasttest.Cluster, entities ...sharding.Entity) string {
	var out strings.Builder
	cfg := holdfast.Config{Cluster: c.Node(0).ClusterName(), Entities: entities, Journal: c.Journal()}
	if err := holdfast.CheckStore(c.Context(), cfg, holdfast.CheckOptions{Output: &out}); err != nil && !strings.Contains(out.String(), "FAIL") {
		c.Error(err)
	}
	return out.String()
}

// newPayments returns a program whose reaction records the IDs of its events in paid. Its command stores events.
func newPayments[E any](paid *sync.Map, events ...E) (sharding.Method[struct{}, int], []sharding.Entity) {
	rides := persistence.NewType("ride", func(n int, _ E) int { return n + 1 })
	end := persistence.Handle(rides, "end", func(int, struct{}) ([]E, error) { return events, nil }, returnState)
	reaction := projection.React("pay", rides, projection.FromNow(), func(_ context.Context, _ sharding.Router, e projection.Envelope[E]) error {
		paid.Store(e.Entity, true)
		return nil
	})
	return end, []sharding.Entity{rides, reaction}
}

// During an update, old nodes leave the events that they cannot read completely to the new release.
func TestReactionDuringUpdate(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	t.Run("field", func(t *testing.T) {
		sample.Select(t)
		updateReaction[*pb.Order](t, &pb.Added{Tip: 50})
	})
	t.Run("enum value", func(t *testing.T) { updateReaction[*pb.Order](t, &pb.NewValue{Level: pb.NewValue_GOLD}) })
	t.Run("oneof case in Binary", func(t *testing.T) {
		event := zone[sharding.Binary[*pb.NewCase]]{}
		event.Latest.M = &pb.NewCase{Payment: &pb.NewCase_Wallet{}}
		updateReaction[zone[sharding.Binary[*pb.Order]]](t, event)
	})
}

func updateReaction[Old, New any](t *testing.T, event New) {
	var paid sync.Map
	_, old := newPayments[Old](&sync.Map{})
	end, next := newPayments(&paid, event)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: old}, func(c *holdfasttest.Cluster) {
		paid.Clear()
		c.Replace(0, next...)
		c.Replace(1, next...)

		var stored []string
		for i := range 40 {
			if n, err := end.Ask(c.Context(), c.Node(0), fmt.Sprint(i), struct{}{}); err != nil {
				c.Fatal(err)
			} else if n > 0 { // only the new release stores the event
				stored = append(stored, fmt.Sprint(i))
			}
		}

		time.Sleep(5 * time.Second)
		c.Replace(2, next...)
		time.Sleep(30 * time.Second)

		for _, id := range stored {
			if _, ok := paid.Load(id); !ok {
				c.Errorf("the event of %s has not reached the new reaction", id)
			}
		}

		if report := checkStore(c, old...); len(stored) == 0 || !strings.Contains(report, "ride/ignored/") {
			c.Errorf("got %d events and the report %q, want some, with an ignored number", len(stored), report)
		}
	})
}

// The unknown field of a newer client neither delays a reaction nor resets an in-memory state.
func TestNewerClient(t *testing.T) {
	var paid sync.Map
	order := receiveMessage[*pb.Order](&pb.Added{Rider: "r", Tip: 50})
	end, entities := newPayments(&paid, order)
	zones, enter, get := newZones[*pb.Order]("zone")
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: append(entities, zones)}, func(c *holdfasttest.Cluster) {
		askEntity(c, end, "a", "", struct{}{})
		askEntity(c, enter, "a", "", order)
		time.Sleep(5 * time.Second)
		if _, ok := paid.LoadAndDelete("a"); !ok {
			c.Error("the event has not reached the reaction")
		}

		c.Replace(0)
		c.Replace(1)
		if got := askEntity(c, get, "a", "", struct{}{}); got.Calls != 1 || got.Latest.GetRider() != "r" {
			c.Errorf("got the state %v, want the order", got)
		}
	})
}
