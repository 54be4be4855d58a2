package template

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Input is what a template is deployed with.
type Input struct {
	// Parameters by name; those that are not given take their default.
	Parameters map[string]string
	// Region, Account and Stack default to "us-east-1", "123456789012" and "bank".
	Region, Account, Stack string
}

func (in Input) withDefaults() Input {
	or := func(s *string, d string) {
		if *s == "" {
			*s = d
		}
	}
	or(&in.Region, "us-east-1")
	or(&in.Account, "123456789012")
	or(&in.Stack, "bank")
	return in
}

// identity is the physical id that a resource has in the lab: what Ref gives.
func (in Input) identity(name, kind string) string {
	id := in.Stack + "-" + name
	switch kind {
	case "AWS::ECS::TaskDefinition":
		return in.arn("ecs", "task-definition/"+in.Stack+":1")
	case "AWS::ECS::Service":
		return in.arn("ecs", "service/"+in.Stack)
	case "AWS::ElasticLoadBalancingV2::LoadBalancer", "AWS::ElasticLoadBalancingV2::TargetGroup", "AWS::ElasticLoadBalancingV2::Listener":
		return in.arn("elasticloadbalancing", id)
	case "AWS::SNS::Topic":
		return in.arn("sns", id)
	}
	return id
}

func (in Input) attribute(name, kind, attribute string) string {
	switch attribute {
	case "Arn":
		return in.arn(strings.ToLower(strings.Split(kind, "::")[1]), in.Stack+"-"+name)
	case "Name":
		return in.Stack
	}
	return in.Stack + "-" + name + "-" + attribute
}

func (in Input) arn(service, what string) string {
	return fmt.Sprintf("arn:aws:%s:%s:%s:%s", service, in.Region, in.Account, what)
}

// Stack is what a template makes.
type Stack struct {
	// Cluster is the ECS cluster's name.
	Cluster string
	Task    TaskDefinition
	Service Service
	Group   TargetGroup
	// Port at which the load balancer listens.
	Port int
	// CrossZone: its nodes choose among the targets of all zones.
	CrossZone bool
	// Parameters of the Systems Manager, by name.
	Parameters map[string]string
	// Role of the tasks.
	Role Role
	// TaskName is the DNS name that Cloud Map keeps for the tasks, "" for none.
	TaskName string
	// Input with its defaults.
	Input Input
}

// Allows reports whether the role of the tasks allows an action of ECS, such as
// "ecs:ListTasks", with the tasks of the cluster.
func (s *Stack) Allows(action string) bool {
	return s.Role.Allows(action, s.Input.arn("ecs", "task/"+s.Cluster+"/1"))
}

// Load resolves a template. It must have one ECS service, task definition and
// cluster, and one load balancer, target group and listener.
func Load(text []byte, in Input) (*Stack, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	if len(doc.Content) != 1 {
		return nil, errors.New("template: it is empty")
	}

	top := entries(doc.Content[0])
	in = in.withDefaults()
	r := &resolver{in: in, parameters: map[string]any{}, conditions: entries(top["Conditions"]), resources: map[string]*resource{}}
	for name, n := range entries(top["Resources"]) {
		e := entries(n)
		if e["Type"] == nil {
			return nil, errorAt(n, "the resource %s has no type", name)
		}
		res := &resource{kind: e["Type"].Value, properties: e["Properties"]}
		if e["Condition"] != nil {
			res.condition = e["Condition"].Value
		}
		r.resources[name] = res
	}

	if err := r.takeParameters(top["Parameters"]); err != nil {
		return nil, err
	}
	return r.stack()
}

// stack resolves every resource, including those that the lab does not create, so that it finds errors
// anywhere in the template.
func (r *resolver) stack() (*Stack, error) {
	s := &Stack{Parameters: map[string]string{}, Input: r.in}
	roles := map[string]Role{}
	found := map[string]int{}
	var names cloudMap
	var errs []error
	for name, res := range r.resources {
		if res.condition != "" {
			yes, err := r.condition(&yaml.Node{}, res.condition, 0)
			if err != nil {
				errs = append(errs, fmt.Errorf("resource %s: %w", name, err))
			}
			if !yes {
				continue
			}
		}

		properties := any(map[string]any{})
		if res.properties != nil {
			var err error
			if properties, err = r.value(res.properties, 0); err != nil {
				errs = append(errs, fmt.Errorf("resource %s: %w", name, err))
				continue
			}
		}

		found[res.kind]++
		if err := errors.Join(s.addResource(name, res.kind, properties), names.addResource(res.kind, properties), r.takeRole(roles, name, res.kind, properties)); err != nil {
			errs = append(errs, fmt.Errorf("template: resource %s: %w", name, err))
		}
	}

	// Resources are visited in random order, so references between them can be followed only now.
	s.TaskName, s.Role = names.name(), roles[s.Task.TaskRoleArn]

	for _, kind := range []string{
		"AWS::ECS::Cluster", "AWS::ECS::TaskDefinition", "AWS::ECS::Service",
		"AWS::ElasticLoadBalancingV2::LoadBalancer", "AWS::ElasticLoadBalancingV2::TargetGroup", "AWS::ElasticLoadBalancingV2::Listener",
	} {
		if found[kind] != 1 {
			errs = append(errs, fmt.Errorf("template: it has %d resources of type %s: the lab takes one", found[kind], kind))
		}
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return s, s.validate()
}

// addResource stores the resource properties that the lab needs.
func (s *Stack) addResource(name, kind string, properties any) error {
	switch kind {
	case "AWS::ECS::Cluster":
		s.Cluster = s.Input.identity(name, kind)
	case "AWS::ECS::TaskDefinition":
		err := decode(properties, &s.Task)
		if s.Task.Family == "" {
			s.Task.Family, s.Task.generated = s.Input.Stack+"-"+name+"-x7Kq2LmP9aZc", true // CloudFormation adds a random suffix
		}
		return err
	case "AWS::ECS::Service":
		return decode(properties, &s.Service)
	case "AWS::ElasticLoadBalancingV2::TargetGroup":
		return decode(properties, &s.Group)
	case "AWS::ElasticLoadBalancingV2::Listener":
		var l struct{ Port number }
		err := decode(properties, &l)
		s.Port = int(l.Port)
		return err
	case "AWS::ElasticLoadBalancingV2::LoadBalancer":
		var b struct{ LoadBalancerAttributes attributes }
		err := decode(properties, &b)
		s.CrossZone = b.LoadBalancerAttributes["load_balancing.cross_zone.enabled"] == "true"
		return err
	case "AWS::SSM::Parameter":
		var p struct{ Value string }
		err := decode(properties, &p)
		s.Parameters[s.Input.identity(name, kind)] = p.Value // what Ref gives, whatever its Name
		return err
	}
	return nil
}

// takeRole keeps what a role allows, by its ARN.
func (r *resolver) takeRole(roles map[string]Role, name, kind string, properties any) error {
	if kind != "AWS::IAM::Role" {
		return nil
	}
	var v role
	err := decode(properties, &v)
	for _, p := range v.Policies {
		arn := r.in.attribute(name, kind, "Arn")
		roles[arn] = append(roles[arn], p.PolicyDocument.Statement...)
	}
	return err
}

// cloudMap is what a template says of DNS names: one namespace with one service.
type cloudMap struct{ namespace, service struct{ Name string } }

func (c *cloudMap) addResource(kind string, properties any) error {
	switch kind {
	case "AWS::ServiceDiscovery::PrivateDnsNamespace":
		return decode(properties, &c.namespace)
	case "AWS::ServiceDiscovery::Service":
		return decode(properties, &c.service)
	}
	return nil
}

func (c *cloudMap) name() string {
	if c.namespace.Name == "" || c.service.Name == "" {
		return ""
	}
	return c.service.Name + "." + c.namespace.Name
}

// decode goes by JSON, which has what is needed to take apart such values.
func decode(properties, into any) error {
	raw, err := json.Marshal(properties)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, into)
}
