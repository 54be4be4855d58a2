package api

import "strings"

// maxInstances is the most that Cloud Map answers.
const maxInstances = 1000

// discoverInstances answers the tasks that run, as the instances of the service by
// its name. Their namespace is "<cluster>.local".
func (s *Server) discoverInstances(r *request) (any, error) {
	var in struct {
		NamespaceName, ServiceName, HealthStatus string
		MaxResults                               int
	}
	if err := r.decode(&in); err != nil {
		return nil, err
	}

	switch {
	case in.NamespaceName != Namespace(r.snapshot.Cluster):
		return nil, newAPIError("NamespaceNotFound", "the lab has the namespace %s", Namespace(r.snapshot.Cluster))
	case in.ServiceName != r.snapshot.Service.Name:
		return nil, newAPIError("ServiceNotFound", "the namespace has the service %s", r.snapshot.Service.Name)
	}

	most := in.MaxResults
	if most <= 0 {
		most = 100
	}
	instances := []object{}
	for _, t := range r.snapshot.Tasks {
		if t.LastStatus != "RUNNING" || len(instances) >= min(most, maxInstances) {
			continue
		}
		health := map[string]string{"HEALTHY": "HEALTHY", "UNHEALTHY": "UNHEALTHY"}[t.Health]
		if health == "" {
			health = "UNKNOWN"
		}
		instances = append(instances, object{
			"InstanceId": t.ID, "NamespaceName": in.NamespaceName, "ServiceName": in.ServiceName, "HealthStatus": health,
			"Attributes": map[string]string{
				"AWS_INSTANCE_IPV4": t.Addr.String(), "AVAILABILITY_ZONE": t.Zone, "ECS_CLUSTER_NAME": r.snapshot.Cluster,
				"ECS_SERVICE_NAME": r.snapshot.Service.Name, "ECS_TASK_DEFINITION_FAMILY": r.snapshot.Service.Family, "REGION": r.snapshot.Region,
			},
		})
	}
	return object{"Instances": instances, "InstancesRevision": 1}, nil
}

// Namespace of Cloud Map that the tasks of a cluster are registered in.
func Namespace(cluster string) string { return strings.ToLower(cluster) + ".local" }

func (s *Server) getParameter(r *request) (any, error) {
	var in struct{ Name string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	v, ok := r.snapshot.Parameters[in.Name]
	if !ok {
		return nil, newAPIError("ParameterNotFound", "%s", in.Name)
	}
	return object{"Parameter": parameter(in.Name, v)}, nil
}

func parameter(name, value string) object {
	return object{"Name": name, "Type": "String", "Value": value, "Version": 1, "DataType": "text"}
}

func (s *Server) getParameters(r *request) (any, error) {
	var in struct{ Names []string }
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	found, invalid := []object{}, []string{}
	for _, name := range in.Names {
		if v, ok := r.snapshot.Parameters[name]; ok {
			found = append(found, parameter(name, v))
		} else {
			invalid = append(invalid, name)
		}
	}
	return object{"Parameters": found, "InvalidParameters": invalid}, nil
}
