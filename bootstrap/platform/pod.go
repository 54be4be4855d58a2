package platform

import (
	"net/netip"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Pod is the Kubernetes pod that a process runs in. kubepod.Read reads it.
type Pod struct {
	// Name of the pod, and the namespace that it is in.
	Name, Namespace string
	// Revision is the number of the rollout that created the pod. It is "" if the pod
	// does not belong to a Deployment or StatefulSet.
	Revision string
	// IP is the pod's address, or the zero Addr if Kubernetes has not reported it
	// yet.
	IP netip.Addr
	// StopTimeout is how long the pod may run after SIGTERM: its
	// terminationGracePeriodSeconds.
	StopTimeout time.Duration
	// ServiceAccount is the directory with the token for the API server. If it is
	// empty, the standard mount point is used.
	ServiceAccount string
	// TerminationLog is the terminationMessagePath of the container. "" means
	// Kubernetes' default, /dev/termination-log.
	TerminationLog string
}

// NodeID returns a node ID for this process, made of the pod's name and incarnation.
// incarnation must be a random string that is different for each process.
func (p Pod) NodeID(incarnation string) member.NodeID {
	return member.NodeID(p.Name + separator + incarnation)
}

// PodName extracts the pod name from a node ID that was created by [Pod.NodeID]. The
// second result is false if the node ID does not have that form. The ID of a node that
// was named manually has the same form, so the result is not always the name of a pod.
func PodName(node member.NodeID) (string, bool) {
	at := strings.LastIndex(string(node), separator) // the name may have dots, too
	if at <= 0 || at+1 == len(node) {
		return "", false
	}
	return string(node)[:at], true
}
