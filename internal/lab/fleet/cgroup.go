//go:build linux

package fleet

import "github.com/holdfast-go/holdfast/ecslab/task"

// Quota is a cgroup with a share of CPUs.
//
// Deprecated: use [task.Quota].
type Quota struct{ *task.Quota }

// Memory is a cgroup with a bound of memory.
//
// Deprecated: use [task.Memory].
type Memory struct{ *task.Memory }

// NewQuota makes a cgroup with a share of CPUs.
//
// Deprecated: use [task.NewQuota].
func NewQuota(name string, cpus float64) (*Quota, error) {
	q, err := task.NewQuota(name, cpus)
	return &Quota{q}, err
}

// OpenQuota returns a cgroup that NewQuota has made.
//
// Deprecated: use [task.OpenQuota].
func OpenQuota(name string) (*Quota, error) {
	q, err := task.OpenQuota(name)
	return &Quota{q}, err
}

// NewMemory makes a cgroup with a bound of memory.
//
// Deprecated: use [task.NewMemory].
func NewMemory(name string, limit int64) (*Memory, error) {
	m, err := task.NewMemory(name, limit)
	return &Memory{m}, err
}

// OpenMemory returns a cgroup that NewMemory has made.
//
// Deprecated: use [task.OpenMemory].
func OpenMemory(name string) (*Memory, error) {
	m, err := task.OpenMemory(name)
	return &Memory{m}, err
}

// SweepQuotas removes cgroups that a killed run has left.
//
// Deprecated: use [task.Sweep].
func SweepQuotas() { task.Sweep() }
