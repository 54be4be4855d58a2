// Package platform describes the ECS task or Kubernetes pod that a node runs in.
// Programs do not normally import it; use ecstask.Read to get a [Task] and
// kubepod.Read to get a [Pod].
//
// The types are in a separate package so that programs that run elsewhere do not
// have to compile the AWS SDK.
package platform

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Task is the ECS task that a process runs in, and its container. ecstask.Read reads it.
type Task struct {
	// ARN of the task. ID is its last part. Cluster is the ARN or the name of the ECS cluster.
	ARN, ID, Cluster string
	// Service is the service that started the task, or "" if the metadata omits it.
	Service string
	// Family and Revision of the task definition.
	Family, Revision string
	// Zone is the availability zone, such as "eu-west-1a"; "" outside Fargate.
	Zone string
	// Container is the name of this process's container.
	Container string
	// IPv4 and IPv6 are this container's addresses, the zero Addr when it has
	// none.
	IPv4, IPv6 netip.Addr
	// NetworkMode of the container.
	NetworkMode string
	// Memory is the memory limit of the task or of this container, whichever is lower, in
	// bytes. 0 means unknown.
	Memory int64
}

// Addr returns the address at which other tasks reach this one, preferring IPv4.
// It returns an error if the task has no address of its own, for example because
// of its network mode.
func (t Task) Addr() (netip.Addr, error) {
	switch {
	case t.NetworkMode != "" && t.NetworkMode != "awsvpc":
		return netip.Addr{}, fmt.Errorf("ecstask: the network mode is %q: use awsvpc, which gives each task an address", t.NetworkMode)
	case t.IPv4.IsValid():
		return t.IPv4, nil
	case t.IPv6.IsValid():
		return t.IPv6, nil
	}
	return netip.Addr{}, fmt.Errorf("ecstask: the metadata has no address for container %q", t.Container)
}

// separator stands between the task's id and the incarnation in a node's id.
const separator = "."

// NodeID returns a node ID for this process, made of the task's ID and incarnation.
// incarnation must be a random string that is different for each process.
func (t Task) NodeID(incarnation string) member.NodeID {
	return member.NodeID(t.ID + separator + incarnation)
}

// TaskID extracts the ECS task ID from a node ID that was created by [Task.NodeID]. The
// second result is false if the node ID does not have that form.
func TaskID(node member.NodeID) (string, bool) {
	task, incarnation, ok := strings.Cut(string(node), separator)
	return task, ok && incarnation != "" && isTaskID(task)
}

// isTaskID reports whether s has the form of a task's id: 32 hexadecimal digits, or a UUID.
func isTaskID(s string) bool {
	return (len(s) == 32 || len(s) == 36) && strings.Trim(s, "0123456789abcdef-") == ""
}
