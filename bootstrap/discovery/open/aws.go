//go:build !holdfast_noaws

package open

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/ecs"
	"github.com/holdfast-go/holdfast/internal/platform/cloudmap"
)

func openECS(ctx context.Context, logger *slog.Logger, name string, p *parameters) (discovery.Discovery, error) {
	cluster, services, ok := cutCluster(name)
	if !ok {
		return nil, fmt.Errorf("%w: write ecs:cluster/service", ErrText)
	}
	cfg := ecs.Config{
		Cluster: cluster, Services: strings.Split(services, ","), Tags: p.pairs("tag"), Container: p.text("container"), IPv6: p.flag("ipv6"),
		Port: p.number("port"), PollingInterval: p.pollingInterval(), Region: p.text("region"), Logger: logger,
	}
	if err := p.validate(); err != nil {
		return nil, err
	}
	return asDiscovery(ecs.New(ctx, cfg))
}

// cutCluster splits "cluster/services", where each part may be an ARN. The ARN of a service can also stand alone,
// because it includes the name of its cluster.
func cutCluster(text string) (cluster, services string, ok bool) {
	first, rest, ok := strings.Cut(text, "/")
	if !strings.HasPrefix(first, "arn:") {
		return first, rest, ok
	}

	name, services, ok := strings.Cut(rest, "/")
	if account, isService := strings.CutSuffix(first, ":service"); isService {
		return account + ":cluster/" + name, text, ok && !strings.Contains(name, ",")
	}
	return first + "/" + name, services, ok
}

func openCloudMap(ctx context.Context, name string, p *parameters) (discovery.Discovery, error) {
	namespace, service, ok := strings.Cut(name, "/")
	if !ok {
		return nil, fmt.Errorf("%w: write cloudmap:namespace/service", ErrText)
	}
	cfg := cloudmap.Config{
		Namespace: namespace, Service: service, Attributes: p.pairs("attribute"), IPv6: p.flag("ipv6"),
		Port: p.number("port"), PollingInterval: p.pollingInterval(), Region: p.text("region"),
	}
	if err := p.validate(); err != nil {
		return nil, err
	}
	return asDiscovery(cloudmap.New(ctx, cfg))
}
