package deployfiles_test

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-go/holdfast/ecslab/template"
)

// The load balancer has one listener, which keeps its port unless a certificate is set.
func TestListenerPort(t *testing.T) {
	const certificate = "arn:aws:acm:eu-west-1:123456789012:certificate/1"
	_, text := render(t, shop())
	for name, tt := range map[string]struct {
		scheme, certificate string
		port                int
	}{
		"default":      {"internal", "", 9001},
		"internal TLS": {"internal", certificate, 443},
		"public TLS":   {"internet-facing", certificate, 443},
	} {
		stack, err := template.Load([]byte(text["ecs/service.yaml"]), template.Input{Parameters: map[string]string{
			"Image": "i", "Vpc": "vpc-1", "Subnets": "subnet-1", "ServiceConnect": "mesh", "Scheme": tt.scheme, "Certificate": tt.certificate,
		}})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if stack.Port != tt.port {
			t.Errorf("%s: got port %d, want %d", name, stack.Port, tt.port)
		}
	}
}

// The management and cluster ports accept connections only from security groups, never from a range of addresses.
func TestPrivatePortsHaveNoAddressRange(t *testing.T) {
	_, text := render(t, shop())
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(text["ecs/service.yaml"]), &root); err != nil {
		t.Fatal(err)
	}

	rules := 0
	for queue := []*yaml.Node{&root}; len(queue) > 0; queue = append(queue[1:], queue[0].Content...) {
		var rule map[string]yaml.Node
		if queue[0].Kind != yaml.MappingNode || queue[0].Decode(&rule) != nil || rule["CidrIp"].Kind+rule["CidrIpv6"].Kind == 0 {
			continue
		}
		rules++
		for _, field := range []string{"FromPort", "ToPort"} {
			port, err := yaml.Marshal(rule[field])
			if got := strings.TrimSpace(string(port)); err != nil || (got != "9001" && got != "!If [Encrypted, 443, 9001]") {
				t.Errorf("line %d: got %s %s, %v; want the application's port", queue[0].Line, field, got, err)
			}
		}
	}

	if rules == 0 {
		t.Error("got no rule with a range of addresses")
	}
}

func TestIngressIsOptional(t *testing.T) {
	_, text := render(t, shop())
	if strings.Contains(text["kubernetes/kustomization.yaml"], "ingress") {
		t.Error("the default deployment includes the Ingress")
	}
	if got, want := text["kubernetes/ingress/ingress.yaml"], "service: {name: shop, port: {name: api}}"; strings.Count(got, "service:") != 1 || !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant only the backend %s", got, want)
	}
}
