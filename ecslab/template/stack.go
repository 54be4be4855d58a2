package template

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// number is a whole number that a template may also write as a string.
type number int

// UnmarshalJSON implements [json.Unmarshaler].
func (n *number) UnmarshalJSON(raw []byte) error {
	v, err := strconv.Atoi(unquote(raw))
	if err != nil {
		return fmt.Errorf("%s is not a whole number", raw)
	}
	*n = number(v)
	return nil
}

// truth is a boolean that a template may also write as a string.
type truth bool

// UnmarshalJSON implements [json.Unmarshaler].
func (b *truth) UnmarshalJSON(raw []byte) error {
	v, err := strconv.ParseBool(unquote(raw))
	if err != nil {
		return fmt.Errorf("%s is neither true nor false", raw)
	}
	*b = truth(v)
	return nil
}

func unquote(raw []byte) string {
	var s string
	if json.Unmarshal(raw, &s) == nil {
		return s
	}
	return string(raw)
}

// attributes is a list of keys and values.
type attributes map[string]string

// UnmarshalJSON implements [json.Unmarshaler].
func (a *attributes) UnmarshalJSON(raw []byte) error {
	var list []struct{ Key, Value string }
	if err := json.Unmarshal(raw, &list); err != nil {
		return err
	}
	*a = attributes{}
	for _, kv := range list {
		(*a)[kv.Key] = kv.Value
	}
	return nil
}

// seconds of an attribute, or d when it is not set.
func (a attributes) seconds(key string, d time.Duration) (time.Duration, error) {
	text, ok := a[key]
	if !ok {
		return d, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("template: the target group's %s is %q: it must be seconds", key, text)
	}
	return time.Duration(n) * time.Second, nil
}

// boolean of an attribute, or d when it is not set.
func (a attributes) boolean(key string, d bool) bool {
	if text, ok := a[key]; ok {
		return text == "true"
	}
	return d
}

// TaskDefinition of the service. The lab takes one container.
type TaskDefinition struct {
	Family               string
	CPU, Memory          string
	NetworkMode          string
	EnableFaultInjection truth
	TaskRoleArn          string
	ContainerDefinitions []Container

	// generated is set if the template has no Family.
	generated bool
}

// Version returns the family and the revision of the nth task definition of a stack, starting at 1. If the template sets no
// Family, CloudFormation generates another one for each update, so the revision is always 1.
func (t TaskDefinition) Version(n int) (family string, revision int) {
	if t.generated && n > 1 {
		return t.Family + strconv.Itoa(n), 1
	}
	return t.Family, n
}

// Container of a task definition.
type Container struct {
	Name, Image, User      string
	ReadonlyRootFilesystem truth
	StopTimeout            number // seconds, 0 for the 30 of ECS
	EntryPoint, Command    []string
	HealthCheck            *HealthCheck
	Environment            []struct{ Name, Value string }
	Secrets                []struct{ Name, ValueFrom string }
	MountPoints            []struct{ SourceVolume, ContainerPath string }
	LinuxParameters        struct{ InitProcessEnabled truth }
}

// HealthCheck of a container. Times are seconds; 0 takes the default of ECS.
type HealthCheck struct {
	Command                                 []string
	Interval, Timeout, Retries, StartPeriod number
}

// Times returns the check's times with the defaults of ECS filled in.
func (h HealthCheck) Times() (interval, timeout, startPeriod time.Duration, retries int) {
	or := func(n number, d int) int {
		if n == 0 {
			return d
		}
		return int(n)
	}
	s := time.Second
	return time.Duration(or(h.Interval, 30)) * s, time.Duration(or(h.Timeout, 5)) * s, time.Duration(h.StartPeriod) * s, or(h.Retries, 3)
}

// Stop is how long a container has between SIGTERM and SIGKILL.
func (c Container) Stop() time.Duration {
	if c.StopTimeout == 0 {
		return 30 * time.Second
	}
	return time.Duration(c.StopTimeout) * time.Second
}

// Service of a template.
type Service struct {
	ServiceName                   string
	DesiredCount                  number
	HealthCheckGracePeriodSeconds number
	EnableExecuteCommand          truth
	Tags                          attributes
	AvailabilityZoneRebalancing   string
	CapacityProviderStrategy      []struct{ CapacityProvider string }
	DeploymentConfiguration       struct {
		MinimumHealthyPercent, MaximumPercent *number
		DeploymentCircuitBreaker              struct{ Enable, Rollback truth }
	}
}

// Percents returns the bounds of a deployment, 100 and 200 by default.
func (s Service) Percents() (minimum, maximum int) {
	minimum, maximum = 100, 200
	if n := s.DeploymentConfiguration.MinimumHealthyPercent; n != nil {
		minimum = int(*n)
	}
	if n := s.DeploymentConfiguration.MaximumPercent; n != nil {
		maximum = int(*n)
	}
	return minimum, maximum
}

// TargetGroup of a template.
type TargetGroup struct {
	Port                       number
	HealthCheckProtocol        string
	HealthCheckPort            number
	HealthCheckPath            string
	HealthCheckIntervalSeconds number
	HealthCheckTimeoutSeconds  number
	HealthyThresholdCount      number
	UnhealthyThresholdCount    number
	TargetGroupAttributes      attributes
}

// DeregistrationDelay is how long a target keeps its connections after its
// deregistration, 5 minutes by default.
func (g TargetGroup) DeregistrationDelay() time.Duration {
	d, _ := g.TargetGroupAttributes.seconds("deregistration_delay.timeout_seconds", 5*time.Minute) // validate has looked
	return d
}

// UnhealthyDraining is how long an unhealthy target counts as draining, 0 by
// default.
func (g TargetGroup) UnhealthyDraining() time.Duration {
	d, _ := g.TargetGroupAttributes.seconds("target_health_state.unhealthy.draining_interval_seconds", 0) // validate has looked
	return d
}

// TerminateDeregistered says whether connections are ended after the
// deregistration delay, false by default.
func (g TargetGroup) TerminateDeregistered() bool {
	return g.TargetGroupAttributes.boolean("deregistration_delay.connection_termination.enabled", false)
}

// TerminateUnhealthy says whether connections of an unhealthy target are ended,
// true by default.
func (g TargetGroup) TerminateUnhealthy() bool {
	return g.TargetGroupAttributes.boolean("target_health_state.unhealthy.connection_termination.enabled", true)
}

// validate reports what the lab cannot do.
func (s *Stack) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("template: "+format, args...)) }
	if n := len(s.Task.ContainerDefinitions); n != 1 {
		bad("the task definition has %d containers: the lab takes one", n)
	}
	if s.Task.NetworkMode != "awsvpc" {
		bad("NetworkMode is %q: the lab gives each task an address of its own, as awsvpc does", s.Task.NetworkMode)
	}
	if s.Group.HealthCheckProtocol != "HTTP" {
		bad("HealthCheckProtocol is %q: the lab checks by HTTP", s.Group.HealthCheckProtocol)
	}
	if s.Group.TargetGroupAttributes.boolean("preserve_client_ip.enabled", false) {
		bad("preserve_client_ip.enabled is true: the lab's balancer does not preserve it, which is the default for targets by address")
	}

	for _, n := range []struct {
		name string
		v    number
	}{
		{"Port", s.Group.Port},
		{"HealthCheckPort", s.Group.HealthCheckPort},
		{"HealthCheckIntervalSeconds", s.Group.HealthCheckIntervalSeconds},
		{"HealthCheckTimeoutSeconds", s.Group.HealthCheckTimeoutSeconds},
		{"HealthyThresholdCount", s.Group.HealthyThresholdCount},
		{"UnhealthyThresholdCount", s.Group.UnhealthyThresholdCount},
		{"the listener's Port", number(s.Port)},
	} {
		if n.v <= 0 {
			bad("%s is %d: it must be set, and positive", n.name, n.v)
		}
	}

	for _, key := range []string{"deregistration_delay.timeout_seconds", "target_health_state.unhealthy.draining_interval_seconds"} {
		if _, err := s.Group.TargetGroupAttributes.seconds(key, 0); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Container is the one container of the tasks.
func (s *Stack) Container() Container { return s.Task.ContainerDefinitions[0] }

// Environment of the container: what the task definition says, with the secrets'
// values. override replaces or adds values; "" removes one.
func (s *Stack) Environment(override map[string]string) (map[string]string, error) {
	env := map[string]string{}
	c := s.Container()
	for _, e := range c.Environment {
		env[e.Name] = e.Value
	}

	var errs []error
	for _, e := range c.Secrets {
		v, ok := s.Parameters[e.ValueFrom]
		if !ok && override[e.Name] == "" {
			errs = append(errs, fmt.Errorf("template: the secret %s is from %s, which the template does not make: override it", e.Name, e.ValueFrom))
		}
		env[e.Name] = v
	}

	for k, v := range override {
		if v == "" {
			delete(env, k)
			continue
		}
		env[k] = v
	}
	return env, errors.Join(errs...)
}
