package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// object is a part of an answer.
type object = map[string]any

// pageSize is the most that one page of a list has.
const pageSize = 100

// matchesName reports whether what a caller calls a thing, by name or ARN, is that one.
func matchesName(given, name string) bool { return given[strings.LastIndexByte(given, '/')+1:] == name }

// seconds is a time as the protocol writes it; nil for none.
func seconds(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return float64(t.UnixMilli()) / 1000
}

// checkCluster refuses a request for another cluster.
func (r *request) checkCluster(cluster string) error {
	if !matchesName(cmp.Or(cluster, "default"), r.snapshot.Cluster) {
		return newAPIError("ClusterNotFoundException", "Cluster not found.")
	}
	return nil
}

// listTasks serves the ListTasks operation of ECS.
func (s *Server) listTasks(r *request) (any, error) {
	var in struct {
		Cluster, ServiceName, Family, DesiredStatus, LaunchType, NextToken string
		MaxResults                                                         int
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}
	if in.ServiceName != "" && !matchesName(in.ServiceName, r.snapshot.Service.Name) {
		return nil, newAPIError("ServiceNotFoundException", "Service not found.")
	}

	wanted := cmp.Or(in.DesiredStatus, "RUNNING")
	var arns []string
	for _, t := range r.snapshot.Tasks {
		// Tasks that are to stop are found by that, though they still run.
		if t.DesiredStatus == wanted && (in.Family == "" || in.Family == r.snapshot.Service.Family) {
			arns = append(arns, r.snapshot.TaskARN(t.ID))
		}
	}

	slices.Sort(arns)
	// The token is the last ARN of the page before: a task that ends meanwhile
	// moves no other over the edge.
	if in.NextToken != "" {
		i, found := slices.BinarySearch(arns, in.NextToken)
		if found {
			i++
		}
		arns = arns[i:]
	}

	size := in.MaxResults
	if size <= 0 || size > pageSize {
		size = pageSize
	}
	out := object{"taskArns": arns[:min(size, len(arns))]}
	if len(arns) > size {
		out["nextToken"] = arns[size-1]
	}
	if arns == nil {
		out["taskArns"] = []string{}
	}
	return out, nil
}

func (s *Server) describeTasks(r *request) (any, error) {
	var in struct {
		Cluster string
		Tasks   []string
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}
	if n := len(in.Tasks); n == 0 || n > pageSize {
		return nil, newAPIError("InvalidParameterException", "Tasks cannot be empty or have more than %d elements.", pageSize)
	}

	tasks, failures := []object{}, []object{}
	for _, asked := range in.Tasks {
		i := slices.IndexFunc(r.snapshot.Tasks, func(t Task) bool { return matchesName(asked, t.ID) })
		if i < 0 {
			arn := asked
			if !strings.HasPrefix(arn, "arn:") {
				arn = r.snapshot.TaskARN(asked)
			}
			failures = append(failures, object{"arn": arn, "reason": "MISSING"})
			continue
		}
		tasks = append(tasks, r.task(r.snapshot.Tasks[i]))
	}
	return object{"tasks": tasks, "failures": failures}, nil
}

func (r *request) task(t Task) object {
	capacity := "FARGATE"
	if t.Spot {
		capacity = "FARGATE_SPOT"
	}
	container := object{
		"name": t.Container, "taskArn": r.snapshot.TaskARN(t.ID), "lastStatus": t.LastStatus, "healthStatus": t.Health, "exitCode": t.ExitCode,
		"runtimeId":         t.ID + "-1",
		"networkInterfaces": []object{{"attachmentId": "eni-" + t.ID, "privateIpv4Address": t.Addr.String()}},
	}
	if t.ExecAgent != "" {
		container["managedAgents"] = []object{{"name": "ExecuteCommandAgent", "lastStatus": t.ExecAgent}}
	}

	return object{
		"taskArn": r.snapshot.TaskARN(t.ID), "clusterArn": r.snapshot.ClusterARN(), "taskDefinitionArn": r.definitionARN(t.Revision),
		"lastStatus": t.LastStatus, "desiredStatus": t.DesiredStatus, "healthStatus": t.Health, "availabilityZone": t.Zone,
		"launchType": "FARGATE", "capacityProviderName": capacity, "platformVersion": "1.4.0", "platformFamily": "Linux",
		"group": "service:" + r.snapshot.Service.Name, "startedBy": "ecs-svc/1", "connectivity": "CONNECTED", "version": 1,
		"createdAt": seconds(t.Created), "startedAt": seconds(t.Started), "stoppedAt": seconds(t.Stopped),
		"stoppedReason": t.StoppedReason, "stopCode": emptyIsNil(t.StopCode),
		"attachments": []object{{
			"id": "eni-" + t.ID, "type": "ElasticNetworkInterface", "status": "ATTACHED",
			"details": []object{{"name": "subnetId", "value": "subnet-" + t.Zone}, {"name": "privateIPv4Address", "value": t.Addr.String()}},
		}},
		"containers": []object{container}, "tags": []object{}, "enableExecuteCommand": t.ExecAgent != "",
	}
}

// emptyIsNil keeps an enumeration from being "".
func emptyIsNil(s string) any {
	if s == "" {
		return nil
	}
	return s
}

func (r *request) definitionARN(revision int) string {
	return r.snapshot.arn("task-definition/" + r.snapshot.Service.Family + ":" + strconv.Itoa(revision))
}

func (s *Server) stopTask(r *request) (any, error) {
	var in struct{ Cluster, Task, Reason string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}

	current := s.backend.Snapshot(0)
	i := slices.IndexFunc(current.Tasks, func(t Task) bool { return matchesName(in.Task, t.ID) })
	if i < 0 {
		return nil, newAPIError("InvalidParameterException", "The referenced task was not found.")
	}
	if err := s.backend.StopTask(current.Tasks[i].ID, in.Reason); err != nil {
		return nil, err
	}
	return object{"task": r.task(current.Tasks[i])}, nil
}

func (s *Server) updateTaskProtection(r *request) (any, error) {
	var in struct {
		Cluster           string
		Tasks             []string
		ProtectionEnabled bool
		ExpiresInMinutes  int
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}

	var until time.Time
	if in.ProtectionEnabled {
		until = s.now().Add(time.Duration(cmp.Or(in.ExpiresInMinutes, 120)) * time.Minute)
	}
	out, failures := []object{}, []object{}
	for _, t := range in.Tasks {
		id := t[strings.LastIndexByte(t, '/')+1:]
		if err := s.backend.Protect(id, until); err != nil {
			failures = append(failures, object{"arn": t, "reason": "MISSING", "detail": err.Error()})
			continue
		}
		out = append(out, object{"taskArn": r.snapshot.TaskARN(id), "protectionEnabled": in.ProtectionEnabled, "expirationDate": seconds(until)})
	}
	return object{"protectedTasks": out, "failures": failures}, nil
}

func (s *Server) getTaskProtection(r *request) (any, error) {
	var in struct {
		Cluster string
		Tasks   []string
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}

	out := []object{}
	for _, t := range r.snapshot.Tasks {
		if len(in.Tasks) > 0 && !slices.ContainsFunc(in.Tasks, func(asked string) bool { return matchesName(asked, t.ID) }) {
			continue
		}
		on := t.Protected.After(s.now())
		o := object{"taskArn": r.snapshot.TaskARN(t.ID), "protectionEnabled": on}
		if on {
			o["expirationDate"] = seconds(t.Protected)
		}
		out = append(out, o)
	}
	return object{"protectedTasks": out, "failures": []object{}}, nil
}
