// Package ecslink is how a node reaches ECS without importing it. Package
// bootstrap/ecstask, which has the SDK of AWS, fills it in when a program imports it, as
// drivers of database/sql do; other programs compile no client of a cloud.
package ecslink

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Evidence is a cluster.Evidence.
type Evidence interface {
	// Stopped returns those of the nodes whose task has stopped.
	Stopped(ctx context.Context, nodes []member.Node) ([]member.NodeID, error)
}

// ECS is what a node of an ECS task asks of ECS.
type ECS struct {
	// Evidence asks about the tasks of an ECS cluster.
	Evidence func(ctx context.Context, cluster string) (Evidence, error)
	// Protection returns what protects this task as long as it runs, while wanted says
	// so; nil when there is no agent to tell.
	Protection func(ctx context.Context, wanted func() (bool, string), logger *slog.Logger) (run func(context.Context) error, err error)
}

var linked atomic.Pointer[ECS] //nolint:gochecknoglobals // what the program imports is the same for all its nodes

// Link makes ecs the one that nodes of this program ask.
func Link(ecs ECS) { linked.Store(&ecs) }

// Linked returns what Link was given, nil in a program without bootstrap/ecstask.
func Linked() *ECS { return linked.Load() }
