package api

import (
	"net/netip"
	"time"
)

// Snapshot is what the platform knew at some time. It is not changed once made.
type Snapshot struct {
	Region, Account, Cluster string
	Service                  Service
	Tasks                    []Task
	Revisions                []Revision
	// Parameters of the Systems Manager by name.
	Parameters map[string]string
}

func (s *Snapshot) arn(what string) string {
	return "arn:aws:ecs:" + s.Region + ":" + s.Account + ":" + what
}

// TaskARN of a task's id.
func (s *Snapshot) TaskARN(id string) string { return s.arn("task/" + s.Cluster + "/" + id) }

// ClusterARN of the one cluster.
func (s *Snapshot) ClusterARN() string { return s.arn("cluster/" + s.Cluster) }

// ServiceARN of the one service.
func (s *Snapshot) ServiceARN() string {
	return s.arn("service/" + s.Cluster + "/" + s.Service.Name)
}

// Service as the API tells it.
type Service struct {
	Name, Family   string
	Desired        int
	MinimumPercent int
	MaximumPercent int
	Breaker        bool
	Rollback       bool
	Grace          time.Duration
	Deployments    []Deployment // the current one first
	Events         []Event      // the newest first
	Tags           map[string]string
	// Exec is set if ECS Exec is enabled.
	Exec bool
}

// Deployment of a service.
type Deployment struct {
	ID       string
	Revision int
	// Rollout is IN_PROGRESS, COMPLETED or FAILED.
	Rollout, Reason                   string
	Primary                           bool
	Desired, Running, Pending, Failed int
	Since                             time.Time
}

// Event of a service.
type Event struct {
	At      time.Time
	Message string
}

// Task as the API tells it.
type Task struct {
	ID, Zone, Container       string
	Addr                      netip.Addr
	Revision                  int
	LastStatus, DesiredStatus string
	Health                    string
	StoppedReason, StopCode   string
	ExitCode                  *int
	Created, Started, Stopped time.Time
	Spot                      bool
	Protected                 time.Time // until then
	// ExecAgent is the status of the ECS Exec agent, or empty if ECS Exec is disabled.
	ExecAgent string
}

// Revision of the task definition.
type Revision struct {
	Number      int
	Image       string
	Container   string
	Environment map[string]string
	CPU, Memory string
	StopTimeout time.Duration
}

// Update of the service. A field that is nil, "" or false stays as it is.
type Update struct {
	Desired, MinimumPercent, MaximumPercent *int
	// Revision to deploy, 0 for the current one.
	Revision int
	// Force a deployment though nothing has changed.
	Force bool
}

// Backend is the platform.
type Backend interface {
	// Snapshot is what was known some time ago.
	Snapshot(age time.Duration) *Snapshot
	// StopTask stops a task, without waiting for it.
	StopTask(id, reason string) error
	UpdateService(u Update) error
	// Register makes a revision of the task definition.
	Register(r Revision) (int, error)
	// Protect a task until a time; the zero time ends it.
	Protect(id string, until time.Time) error
}
