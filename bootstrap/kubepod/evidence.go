package kubepod

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/platform/kubeapi"
)

const (
	terminationLog = "/dev/termination-log"
	// signature is the prefix of the node id in a termination message. It must not
	// be logged, because Kubernetes may use the tail of the log as the message.
	signature = "holdfast-node="
	// mostAsked is the maximum number of pods that Stopped asks about.
	mostAsked = 32
)

// Sign writes the node's id to its container's termination message. Without it,
// other nodes cannot prove that this node has terminated.
func Sign(pod platform.Pod, id member.NodeID) error {
	f, err := os.OpenFile(cmp.Or(pod.TerminationLog, terminationLog), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return fmt.Errorf("kubepod: the termination message of the container cannot be written: %w", err)
	}
	_, err = fmt.Fprintf(f, "%s%s\n", signature, id)
	return cmp.Or(err, f.Close())
}

// Evidence implements cluster.Evidence by asking the API server about the pods of
// unresponsive nodes. The service account needs permission to get pods.
type Evidence struct {
	client *kubeapi.Client
	next   atomic.Int64 // index of the node to ask about first, so that a limited or failed query is continued
}

// NewEvidence returns the evidence for the pods in the namespace of pod.
func NewEvidence(pod platform.Pod, logger *slog.Logger) (*Evidence, error) {
	client, err := kubeapi.New(pod.ServiceAccount, logger)
	if err != nil {
		return nil, fmt.Errorf("kubepod: %w", err)
	}
	return &Evidence{client: client}, nil
}

// Stopped returns the nodes whose container the kubelet reports as terminated. The
// package comment explains why no other state counts. It is safe for concurrent use.
func (e *Evidence) Stopped(ctx context.Context, nodes []member.Node) ([]member.NodeID, error) {
	var stopped []member.NodeID
	first := e.next.Load()
	for i := range int64(min(len(nodes), mostAsked)) {
		e.next.Add(1)
		id := nodes[(first+i)%int64(len(nodes))].ID
		name, ok := platform.PodName(id)
		if !ok {
			continue
		}
		pod, ok, err := e.client.Pod(ctx, name)
		if err != nil {
			return stopped, fmt.Errorf("kubepod: %w", err)
		}
		if ok && hasTerminated(&pod, id) {
			stopped = append(stopped, id)
		}
	}
	return stopped, nil
}

// hasTerminated reports whether the container of a node has terminated.
func hasTerminated(pod *kubeapi.Pod, id member.NodeID) bool {
	for _, c := range pod.Status.ContainerStatuses {
		for _, s := range []kubeapi.ContainerState{c.State, c.LastState} {
			if s.Terminated != nil && slices.Contains(strings.Fields(s.Terminated.Message), signature+string(id)) {
				return true
			}
		}
	}
	return false
}
