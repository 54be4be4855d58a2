//go:build !holdfast_noaws

package open

import "testing"

func TestClusterAndServicesAsARNs(t *testing.T) {
	const (
		cluster = "arn:aws:ecs:eu-west-1:123456789012:cluster/production"
		service = "arn:aws:ecs:eu-west-1:123456789012:service/production/bank"
		china   = "arn:aws-cn:ecs:cn-north-1:123456789012:cluster/production"
	)
	for text, want := range map[string][2]string{
		"production/bank,blue":  {"production", "bank,blue"},
		"production/" + service: {"production", service},
		cluster + "/bank,blue":  {cluster, "bank,blue"},
		cluster + "/" + service: {cluster, service},
		china + "/bank":         {china, "bank"},
		service:                 {cluster, service},
		service + ",blue":       {cluster, service + ",blue"},
	} {
		if cluster, services, ok := cutCluster(text); !ok || [2]string{cluster, services} != want {
			t.Errorf("%s: got %q, %q, %v; want %q", text, cluster, services, ok, want)
		}
	}
}
