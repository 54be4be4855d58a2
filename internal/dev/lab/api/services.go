package api

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

func (s *Server) describeServices(r *request) (any, error) {
	var in struct {
		Cluster  string
		Services []string
		Include  []string
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}

	services, failures := []object{}, []object{}
	for _, name := range in.Services {
		if !matchesName(name, r.snapshot.Service.Name) {
			failures = append(failures, object{"arn": name, "reason": "MISSING"})
			continue
		}
		services = append(services, r.service(slices.Contains(in.Include, "TAGS")))
	}
	return object{"services": services, "failures": failures}, nil
}

func (r *request) service(tags bool) object {
	v := r.snapshot.Service
	running, pending := 0, 0
	deployments, events := []object{}, []object{}
	revision := 0
	for _, d := range v.Deployments {
		running, pending = running+d.Running, pending+d.Pending
		status := "ACTIVE"
		if d.Primary {
			status, revision = "PRIMARY", d.Revision
		}
		deployments = append(deployments, object{
			"id": d.ID, "status": status, "taskDefinition": r.definitionARN(d.Revision), "desiredCount": d.Desired, "runningCount": d.Running,
			"pendingCount": d.Pending, "failedTasks": d.Failed, "rolloutState": d.Rollout, "rolloutStateReason": d.Reason, "createdAt": seconds(d.Since),
		})
	}

	for i, e := range v.Events {
		events = append(events, object{"id": strconv.Itoa(len(v.Events) - i), "createdAt": seconds(e.At), "message": e.Message})
	}
	out := object{
		"serviceArn": r.snapshot.ServiceARN(), "serviceName": v.Name, "clusterArn": r.snapshot.ClusterARN(), "status": "ACTIVE",
		"desiredCount": v.Desired, "runningCount": running, "pendingCount": pending, "launchType": "FARGATE", "taskDefinition": r.definitionARN(revision),
		"deployments": deployments, "events": events, "healthCheckGracePeriodSeconds": int(v.Grace.Seconds()), "schedulingStrategy": "REPLICA",
		"enableExecuteCommand": v.Exec,
		"deploymentConfiguration": object{
			"minimumHealthyPercent": v.MinimumPercent, "maximumPercent": v.MaximumPercent,
			"deploymentCircuitBreaker": object{"enable": v.Breaker, "rollback": v.Rollback},
		},
	}
	if all := r.snapshot.Revisions; len(all) > 0 {
		out["loadBalancers"] = []object{{"containerName": all[0].Container}}
	}
	if tags {
		out["tags"] = tagList(v.Tags)
	}
	return out
}

func tagList(tags map[string]string) []object {
	list := []object{}
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		list = append(list, object{"key": k, "value": tags[k]})
	}
	return list
}

func (s *Server) listServices(r *request) (any, error) {
	var in struct{ Cluster string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	return object{"serviceArns": []string{r.snapshot.ServiceARN()}}, r.checkCluster(in.Cluster)
}

func (s *Server) listTags(r *request) (any, error) {
	var in struct{ ResourceArn string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if in.ResourceArn != r.snapshot.ServiceARN() {
		return object{"tags": []object{}}, nil
	}
	return object{"tags": tagList(r.snapshot.Service.Tags)}, nil
}

func (s *Server) describeClusters(r *request) (any, error) {
	var in struct{ Clusters []string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	clusters, failures := []object{}, []object{}
	for _, c := range in.Clusters {
		if matchesName(c, r.snapshot.Cluster) {
			clusters = append(clusters, object{"clusterArn": r.snapshot.ClusterARN(), "clusterName": r.snapshot.Cluster, "status": "ACTIVE"})
		} else {
			failures = append(failures, object{"arn": c, "reason": "MISSING"})
		}
	}
	return object{"clusters": clusters, "failures": failures}, nil
}

// revision that a caller names as family, family:number or an ARN of one.
func (r *request) revision(name string) (Revision, error) {
	name = name[strings.LastIndexByte(name, '/')+1:]
	family, text, given := strings.Cut(name, ":")
	n, err := strconv.Atoi(text)
	all := r.snapshot.Revisions
	if family != r.snapshot.Service.Family || (given && err != nil) || len(all) == 0 {
		return Revision{}, newAPIError("ClientException", "Unable to describe task definition.")
	}
	if !given {
		return all[len(all)-1], nil
	}
	if i := slices.IndexFunc(all, func(v Revision) bool { return v.Number == n }); i >= 0 {
		return all[i], nil
	}
	return Revision{}, newAPIError("ClientException", "Unable to describe task definition.")
}

func (s *Server) updateService(r *request) (any, error) {
	var in struct {
		Cluster, Service, TaskDefinition string
		DesiredCount                     *int
		ForceNewDeployment               bool
		DeploymentConfiguration          struct{ MinimumHealthyPercent, MaximumPercent *int }
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if err := r.checkCluster(in.Cluster); err != nil {
		return nil, err
	}
	if !matchesName(in.Service, r.snapshot.Service.Name) {
		return nil, newAPIError("ServiceNotFoundException", "Service not found.")
	}

	// What a caller does it sees at once.
	r.snapshot = s.backend.Snapshot(0)
	u := Update{
		Desired: in.DesiredCount, Force: in.ForceNewDeployment,
		MinimumPercent: in.DeploymentConfiguration.MinimumHealthyPercent, MaximumPercent: in.DeploymentConfiguration.MaximumPercent,
	}
	if in.TaskDefinition != "" {
		v, err := r.revision(in.TaskDefinition)
		if err != nil {
			return nil, err
		}
		u.Revision = v.Number
	}

	if err := s.backend.UpdateService(u); err != nil {
		return nil, err
	}
	r.snapshot = s.backend.Snapshot(0)
	return object{"service": r.service(false)}, nil
}

func (r *request) definition(v Revision) object {
	var env []object
	for _, k := range slices.Sorted(maps.Keys(v.Environment)) {
		env = append(env, object{"name": k, "value": v.Environment[k]})
	}
	return object{
		"taskDefinitionArn": r.definitionARN(v.Number), "family": r.snapshot.Service.Family, "revision": v.Number, "status": "ACTIVE",
		"registeredAt": 0, "registeredBy": "cloudformation", "compatibilities": []string{"EC2", "FARGATE"}, "requiresAttributes": []object{},
		"networkMode": "awsvpc", "cpu": v.CPU, "memory": v.Memory, "requiresCompatibilities": []string{"FARGATE"},
		"containerDefinitions": []object{{"name": v.Container, "image": v.Image, "essential": true, "environment": env, "stopTimeout": int(v.StopTimeout.Seconds())}},
	}
}

func (s *Server) describeTaskDefinition(r *request) (any, error) {
	var in struct{ TaskDefinition string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	v, err := r.revision(in.TaskDefinition)
	if err != nil {
		return nil, err
	}
	return object{"taskDefinition": r.definition(v)}, nil
}

func (s *Server) registerTaskDefinition(r *request) (any, error) {
	var in struct {
		Family, CPU, Memory  string
		ContainerDefinitions []struct {
			Name, Image string
			Environment []struct{ Name, Value string }
		}
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if in.Family != r.snapshot.Service.Family || len(in.ContainerDefinitions) != 1 {
		return nil, newAPIError("ClientException", "the lab has one family, %s, with one container", r.snapshot.Service.Family)
	}

	c := in.ContainerDefinitions[0]
	v := Revision{Image: c.Image, Container: c.Name, Environment: map[string]string{}, CPU: in.CPU, Memory: in.Memory}
	for _, e := range c.Environment {
		v.Environment[e.Name] = e.Value
	}

	n, err := s.backend.Register(v)
	if err != nil {
		return nil, err
	}
	v.Number = n
	return object{"taskDefinition": r.definition(v)}, nil
}
