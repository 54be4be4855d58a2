package ecs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// Patterns of AWS, which its validators of templates do not know: CloudFormation finds out when
// it makes the resource.
const (
	ec2Text    = `[a-zA-Z0-9. _\-:/()#,@\[\]+=&;{}!$*]{1,255}`
	elbName    = `[a-zA-Z0-9]([a-zA-Z0-9-]{0,30}[a-zA-Z0-9])?`
	ecsName    = `[a-zA-Z0-9_-]{1,255}`
	iamName    = `[\w+=,.@-]{1,64}`
	iamText    = `[\t\n\r -~\x{a1}-\x{ff}]{0,1000}`
	tableName  = `[a-zA-Z0-9_.-]{3,255}`
	tagKey     = `[\p{L}\p{Z}\p{N}_.:/=+\-@]{1,128}`
	tagValue   = `[\p{L}\p{Z}\p{N}_.:/=+\-@]{0,256}`
	dnsName    = `[a-z0-9_][a-z0-9_.-]{0,126}`
	attribute  = `.{1,255}`
	anyText    = `(?s).{0,1000}`
	anyName    = `.{1,128}`
	pathOfName = `[a-zA-Z0-9_./-]{1,1000}`
)

// allowed has what AWS takes for each name and description, by the resource's type and the
// way to the property.
func allowed() map[string]string {
	return map[string]string{
		"AWS::ApiGatewayV2::Api Name":                                                  anyName,
		"AWS::ApiGatewayV2::Stage StageName":                                           `\$default|[a-zA-Z0-9_-]{1,128}`,
		"AWS::ApiGatewayV2::VpcLink Name":                                              anyName,
		"AWS::CloudWatch::Alarm AlarmDescription":                                      anyText,
		"AWS::CloudWatch::Alarm AlarmName":                                             `.{1,255}`,
		"AWS::CloudWatch::Alarm Dimensions.Name":                                       `.{1,255}`,
		"AWS::CloudWatch::Alarm MetricName":                                            `.{1,255}`,
		"AWS::DynamoDB::Table AttributeDefinitions.AttributeName":                      attribute,
		"AWS::DynamoDB::Table GlobalSecondaryIndexes.IndexName":                        tableName,
		"AWS::DynamoDB::Table GlobalSecondaryIndexes.KeySchema.AttributeName":          attribute,
		"AWS::DynamoDB::Table KeySchema.AttributeName":                                 attribute,
		"AWS::DynamoDB::Table LocalSecondaryIndexes.IndexName":                         tableName,
		"AWS::DynamoDB::Table LocalSecondaryIndexes.KeySchema.AttributeName":           attribute,
		"AWS::DynamoDB::Table TableName":                                               tableName,
		"AWS::EC2::SecurityGroup GroupDescription":                                     ec2Text,
		"AWS::EC2::SecurityGroup GroupName":                                            ec2Text,
		"AWS::EC2::SecurityGroup SecurityGroupEgress.Description":                      ec2Text,
		"AWS::EC2::SecurityGroup SecurityGroupIngress.Description":                     ec2Text,
		"AWS::EC2::SecurityGroupEgress Description":                                    ec2Text,
		"AWS::EC2::SecurityGroupIngress Description":                                   ec2Text,
		"AWS::EC2::VPCEndpoint ServiceName":                                            `com\.amazonaws\..+`,
		"AWS::ECS::Cluster ClusterName":                                                ecsName,
		"AWS::ECS::Service LoadBalancers.ContainerName":                                ecsName,
		"AWS::ECS::Service ServiceConnectConfiguration.Services.ClientAliases.DnsName": dnsName,
		"AWS::ECS::Service ServiceConnectConfiguration.Services.PortName":              `[a-z0-9_][a-z0-9_-]{0,63}`,
		"AWS::ECS::Service ServiceName":                                                ecsName,
		"AWS::ECS::TaskDefinition ContainerDefinitions.Environment.Name":               `\w+`,
		"AWS::ECS::TaskDefinition ContainerDefinitions.Name":                           ecsName,
		"AWS::ECS::TaskDefinition ContainerDefinitions.PortMappings.Name":              `[a-z0-9_][a-z0-9_-]{0,63}`,
		"AWS::ECS::TaskDefinition ContainerDefinitions.Secrets.Name":                   `\w+`,
		"AWS::ECS::TaskDefinition Volumes.Name":                                        ecsName,
		"AWS::ElasticLoadBalancingV2::LoadBalancer Name":                               elbName,
		"AWS::ElasticLoadBalancingV2::TargetGroup Name":                                elbName,
		"AWS::IAM::ManagedPolicy Description":                                          iamText,
		"AWS::IAM::ManagedPolicy ManagedPolicyName":                                    iamName,
		"AWS::IAM::Role Description":                                                   iamText,
		"AWS::IAM::Role Policies.PolicyName":                                           iamName,
		"AWS::IAM::Role RoleName":                                                      iamName,
		"AWS::KMS::Key Description":                                                    anyText,
		"AWS::Logs::LogGroup LogGroupName":                                             `[a-zA-Z0-9_./#-]{1,512}`,
		"AWS::Logs::MetricFilter MetricTransformations.MetricName":                     `[^:*$]{1,255}`,
		"AWS::SNS::Topic TopicName":                                                    `[a-zA-Z0-9_-]{1,256}`,
		"AWS::SSM::Parameter Description":                                              anyText,
		"AWS::SSM::Parameter Name":                                                     pathOfName,
		"AWS::SecretsManager::Secret Description":                                      anyText,
		"AWS::SecretsManager::Secret Name":                                             `[a-zA-Z0-9/_+=.@-]{1,512}`,
		"AWS::ServiceDiscovery::PrivateDnsNamespace Name":                              dnsName,
		"AWS::ServiceDiscovery::Service Name":                                          dnsName,
	}
}

// texts calls visit for each text of a property that a template can give, with the way to it.
func texts(n *yaml.Node, way string, visit func(way, text string)) {
	switch {
	case n.Tag == "!If":
		for _, c := range n.Content[1:] {
			texts(c, way, visit)
		}
	case n.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			texts(n.Content[i+1], strings.TrimPrefix(way+"."+n.Content[i].Value, "."), visit)
		}
	case n.Kind == yaml.SequenceNode:
		for _, c := range n.Content {
			texts(c, way, visit)
		}
	case n.Tag == "!Sub", n.Tag == "!Ref" && n.Value == "AWS::StackName":
		// As long a name as somebody may give, by the rules of all services that it goes to.
		visit(way, regexp.MustCompile(`\$\{[^}]*\}|^AWS::StackName$`).ReplaceAllString(n.Value, strings.Repeat("n", 100)))
	case !strings.HasPrefix(n.Tag, "!") || strings.HasPrefix(n.Tag, "!!"):
		visit(way, n.Value)
	}
}

// refused returns what AWS would not take of a template.
func refused(t *testing.T, template []byte) (problems []string) {
	t.Helper()
	var doc struct {
		Resources map[string]struct {
			Type       string    `yaml:"Type"`
			Properties yaml.Node `yaml:"Properties"`
		} `yaml:"Resources"`
	}
	if err := yaml.Unmarshal(template, &doc); err != nil {
		t.Fatal(err)
	}

	for name, r := range doc.Resources {
		texts(&r.Properties, "", func(way, text string) {
			pattern, known := allowed()[r.Type+" "+way]
			switch {
			case strings.HasSuffix(way, "Tags.Key"):
				pattern = tagKey
			case strings.HasSuffix(way, "Tags.Value"):
				pattern = tagValue
			case !known && (strings.HasSuffix(way, "Name") || strings.HasSuffix(way, "Description")):
				problems = append(problems, name+": add what AWS allows for "+r.Type+" "+way)
				return
			case !known:
				return
			}
			if !regexp.MustCompile("^(?:" + pattern + ")$").MatchString(text) {
				problems = append(problems, name+": "+way+" is "+text+", and AWS takes "+pattern)
			}
		})
	}
	return problems
}

func TestTemplateNamesAndDescriptionsAreValid(t *testing.T) {
	slowtest.Skip(t)
	files, err := filepath.Glob("*.yaml")
	if err != nil || len(files) < 4 {
		t.Fatalf("got %v, %v, want all templates", files, err)
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, problem := range refused(t, text) {
			t.Errorf("%s: %s", file, problem)
		}
		if len(text) > 51_200 {
			t.Errorf("%s has %d bytes: CloudFormation takes 51,200 without a bucket of S3", file, len(text))
		}
	}

	for _, wrong := range []string{
		`{Type: AWS::EC2::SecurityGroupIngress, Properties: {Description: the API Gateway's link}}`,
		`{Type: AWS::EC2::SecurityGroup, Properties: {GroupDescription: !If [A, !Ref "AWS::NoValue", a > b]}}`,
		`{Type: AWS::ElasticLoadBalancingV2::TargetGroup, Properties: {Name: !Sub "${AWS::StackName}-api"}}`,
		`{Type: AWS::EC2::VPC, Properties: {Tags: [{Key: Name, Value: "<bank>"}]}}`,
		`{Type: AWS::New::Thing, Properties: {Description: of nobody knows what}}`,
	} {
		if got := refused(t, []byte("Resources: {A: "+wrong+"}")); len(got) != 1 {
			t.Errorf("%s: got %q, want one problem", wrong, got)
		}
	}
}
