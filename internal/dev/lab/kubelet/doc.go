// Package kubelet (for Holdfast's own use) runs a small Kubernetes cluster on one Linux machine. A real
// control plane runs on loopback: the API server, etcd, and the controllers for Deployments,
// ReplicaSets, StatefulSets and endpoints. This package simulates the scheduler and the worker
// machines:
//
//	kubectl ──> API server <── controllers
//	                 ^
//	                 │ pods, status, endpoints
//	              kubelet ──> pods: real processes in namespaces of their own (ecslab/task)
//
// A simulated machine behaves as follows:
//
//   - A scheduled pod gets an address, its environment, its secrets
//     and a token, and its container's process is started.
//   - The pod's probes are run, and its status is reported. A process that exits is restarted.
//   - A pod that is deleted gets SIGTERM, and SIGKILL after its grace period.
//   - [Kubelet.Endpoints] returns the addresses of a Service, with kube-proxy's propagation delay.
//
// Each pod reaches the API server through a forwarder on 127.0.0.1. Nothing outside the
// namespaces is contacted.
//
// Images, registries, network policies, disks, and CPU and memory limits are not simulated.
//
// The programs of the control plane are built by '.ci/run kubernetes'. Needs root.
package kubelet
