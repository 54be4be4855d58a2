// Package readers delays the deletion of events for the views and reactions that only other members run. The deleting node
// cannot read their positions, so it asks one member that runs each of them. The store lists those on nodes that do not host
// their source, so that a deletion also waits while they are stopped.
package readers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	service remote.Service = "readers"
	// maxChecks limits the concurrent checks for other members.
	maxChecks = 64
)

// A verdict is the reply to a sweep.Deletion. The zero value permits it.
type verdict struct {
	// Behind is the name of a projection that may still need the events, and Reason is the cause.
	Behind, Reason string
	Overtaken      bool
}

// Connect connects sweeps to the other members in view. It must be called before the transport runs.
func Connect(sweeps *sweep.Node, store journal.Arbiter, transport remote.Transport, view func() *member.View) {
	sweeps.CheckOthersWith(func(ctx context.Context, d sweep.Deletion) (checks []sweep.Check, _ error) {
		members := view().Members
		for _, m := range selectMembers(members, transport.Self().ID) {
			checks = append(checks, func(ctx context.Context, d sweep.Deletion) error { return ask(ctx, transport, m, d) })
		}
		return checks, checkStopped(ctx, store, members, d)
	})

	running := make(chan struct{}, maxChecks)
	transport.Handle(service, func(m remote.Message) {
		if m.Reply == nil {
			return
		}
		select {
		case running <- struct{}{}:
			go func() {
				defer func() { <-running }()
				m.Reply(serve(sweeps, m))
			}()
		default:
			m.Reply(nil, errors.New("too many deletions are being checked"))
		}
	})
}

// checkStopped returns a *sweep.BehindError if no member runs one of the projections that the store lists for the events of d.
func checkStopped(ctx context.Context, store journal.Arbiter, members []member.Member, d sweep.Deletion) error {
	if d.SkipViews { // an erasure does not wait
		return nil
	}
	record, err := shapes.Read(ctx, store, d.Slice.Type)
	if err != nil {
		return &sweep.BehindError{Projection: "list of the views and reactions", Err: err}
	}

	for _, name := range record.Readers {
		isVersion := func(t member.Type) bool { return strings.HasPrefix(t.Name, sweep.DaemonPrefix+name+"/v") && !t.Calls }
		runs := func(m member.Member) bool { return m.Status != member.Down && slices.ContainsFunc(m.Types, isVersion) }
		if !slices.ContainsFunc(members, runs) {
			removal := shape.Change{Type: d.Slice.Type, Value: shapes.Reader, Lost: []string{name}, Gained: []string{"-"}}
			err := fmt.Errorf("%w with: holdfast journal confirm STORE '%s'", sweep.ErrStopped, removal)
			return &sweep.BehindError{Projection: fmt.Sprintf("view or reaction %q, which no member runs,", name), Err: err}
		}
	}
	return nil
}

// selectMembers returns members that together run all projections that self lacks.
func selectMembers(members []member.Member, self member.NodeID) (selected []member.Node) {
	covered := map[string]bool{}
	cover := func(m member.Member) (hasOthers bool) {
		for _, t := range m.Types {
			if strings.HasPrefix(t.Name, sweep.DaemonPrefix) && !t.Calls && !covered[t.Name] {
				covered[t.Name], hasOthers = true, true
			}
		}
		return hasOthers
	}

	for _, m := range members {
		if m.ID == self {
			cover(m)
		}
	}
	for _, m := range members {
		if m.Status != member.Down && cover(m) {
			selected = append(selected, m.Node)
		}
	}
	return selected
}

// ask returns a *sweep.BehindError unless all projections of a member have handled the events of d.
func ask(ctx context.Context, transport remote.Transport, to member.Node, d sweep.Deletion) error {
	var v verdict
	payload, err := json.Marshal(d)
	if err == nil {
		payload, err = transport.Ask(ctx, to, service, payload)
	}
	if err == nil {
		err = json.Unmarshal(payload, &v)
	}

	failure, isRemote := errors.AsType[*remote.Error](err)
	switch {
	case isRemote && failure.Code == remote.CodeNoService: // Release 15 nodes: they lack the service.
		return nil
	case err != nil:
		return &sweep.BehindError{Projection: "view or reaction on " + to.Addr, Err: err}
	case v.Overtaken:
		return &sweep.BehindError{Projection: v.Behind, Err: sweep.ErrOvertaken}
	case v.Behind != "":
		return &sweep.BehindError{Projection: v.Behind, Err: errors.New(v.Reason)}
	}
	return nil
}

// serve returns the encoded verdict of this node's projections.
func serve(sweeps *sweep.Node, m remote.Message) ([]byte, error) {
	var d sweep.Deletion
	if err := json.Unmarshal(m.Payload, &d); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithDeadline(context.Background(), m.Deadline)
	defer cancel()

	var v verdict
	if behind, ok := errors.AsType[*sweep.BehindError](sweeps.CheckOwn(ctx, d)); ok {
		v = verdict{behind.Projection, behind.Err.Error(), errors.Is(behind, sweep.ErrOvertaken)}
	}
	return json.Marshal(v)
}
