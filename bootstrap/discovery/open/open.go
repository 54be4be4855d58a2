// Package open creates a discovery from a string, such as the value of a flag or
// an environment variable. [Open] accepts these forms:
//
//	static:10.0.0.1:9002,10.0.0.2:9002
//	file:/etc/holdfast/nodes
//	dns:service.environment.app.local?polling-interval=5s
//	srv:_management._tcp.service.local
//	ecs:cluster/service?tag=env=production&container=bank
//	cloudmap:namespace/service
//	kubernetes:app.kubernetes.io/name=bank?port=management
//
// The ecs scheme accepts names or ARNs, and multiple services separated by commas. If the
// first service is an ARN, the cluster can be omitted. The kubernetes scheme accepts a
// label selector in kubectl's syntax. The query parameters are:
//
//	polling-interval       dns, srv, ecs, cloudmap, kubernetes
//	port                   dns, ecs, cloudmap; kubernetes (also a container port's name)
//	ipv6=true              ecs, cloudmap, kubernetes
//	region                 ecs, cloudmap
//	tag=key=value          ecs (repeatable)
//	container              ecs
//	attribute=name=value   cloudmap (repeatable)
//	namespace              kubernetes
//
// The build tag holdfast_noaws removes ecs and cloudmap, along with the AWS SDK.
package open

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/aggregate"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/dns"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/file"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/kubernetes"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
)

// ErrText is returned by Open if a string does not describe a discovery.
var ErrText = errors.New("discovery/open: not a discovery")

const schemes = "static:, file:, dns:, srv:, ecs:, cloudmap: and kubernetes:"

// Open creates a discovery from one or more strings. With multiple strings, the
// discovery tries each source in order until one finds candidates. Open sends no
// requests; ctx only limits the creation of clients.
func Open(ctx context.Context, logger *slog.Logger, texts ...string) (discovery.Discovery, error) {
	sources := make([]discovery.Discovery, 0, len(texts))
	var errs []error
	for _, text := range texts {
		d, err := openSource(ctx, logger, text)
		if err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", text, err))
		}
		sources = append(sources, d)
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if len(sources) == 1 {
		return sources[0], nil
	}
	return aggregate.New(0, sources...)
}

// openSource returns the discovery that text describes, in the form "scheme:name?parameters".
func openSource(ctx context.Context, logger *slog.Logger, text string) (discovery.Discovery, error) {
	scheme, rest, ok := strings.Cut(text, ":")
	if !ok {
		return nil, fmt.Errorf("%w: it must have one of %s in front", ErrText, schemes)
	}

	// These schemes have no parameters.
	switch scheme {
	case "static":
		return asDiscovery(static.Parse(strings.Split(rest, ",")...))
	case "file":
		return asDiscovery(file.New(rest))
	}

	name, query, _ := strings.Cut(rest, "?")
	p, err := parseParameters(query)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrText, err)
	}

	switch scheme {
	case "dns", "srv":
		cfg := dns.Config{Query: name, SRV: scheme == "srv", Port: p.number("port"), PollingInterval: p.pollingInterval(), Logger: logger}
		if err := p.validate(); err != nil {
			return nil, err
		}
		return asDiscovery(dns.New(cfg))
	case "ecs":
		return openECS(ctx, logger, name, p)
	case "cloudmap":
		return openCloudMap(ctx, name, p)
	case "kubernetes":
		cfg := kubernetes.Config{
			Selector: name, Namespace: p.text("namespace"), Port: p.text("port"), IPv6: p.flag("ipv6"),
			PollingInterval: p.pollingInterval(), Logger: logger,
		}
		if err := p.validate(); err != nil {
			return nil, err
		}
		return asDiscovery(kubernetes.New(cfg))
	}
	return nil, fmt.Errorf("%w: it starts with %.20q and must have one of %s in front", ErrText, scheme, schemes)
}

// asDiscovery converts d to a Discovery. On error it returns a nil interface rather
// than a typed nil.
func asDiscovery[D discovery.Discovery](d D, err error) (discovery.Discovery, error) {
	if err != nil {
		return nil, err
	}
	return d, nil
}

// parameters holds query parameters. Reading one removes it, so that done can
// report the unknown ones.
type parameters struct {
	values url.Values
	errs   []error
}

func parseParameters(query string) (*parameters, error) {
	values, err := url.ParseQuery(query)
	return &parameters{values: values}, err
}

func (p *parameters) all(name string) []string {
	v := p.values[name]
	delete(p.values, name)
	return v
}

func (p *parameters) text(name string) string {
	v := p.all(name)
	if len(v) > 1 {
		p.addError("%s is given %d times", name, len(v))
	}
	if len(v) == 0 {
		return ""
	}
	return v[0]
}

func (p *parameters) addError(format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf("%w: "+format, append([]any{ErrText}, args...)...))
}

func (p *parameters) number(name string) int {
	text := p.text(name)
	n, err := strconv.Atoi(text)
	if err != nil && text != "" {
		p.addError("%s=%s is not a number", name, text)
	}
	return n
}

func (p *parameters) pollingInterval() time.Duration {
	const name = "polling-interval"
	text := p.text(name)
	d, err := time.ParseDuration(text)
	if err != nil && text != "" {
		p.addError("%s=%s is not a duration such as 5s", name, text)
	}
	return d
}

func (p *parameters) flag(name string) bool {
	text := p.text(name)
	if text != "" && text != "true" && text != "false" {
		p.addError("%s=%s is neither true nor false", name, text)
	}
	return text == "true"
}

func (p *parameters) pairs(name string) map[string]string {
	var out map[string]string
	for _, text := range p.all(name) {
		k, v, ok := strings.Cut(text, "=")
		if !ok || k == "" {
			p.addError("%s=%s must be %s=name=value", name, text, name)
			continue
		}
		if out == nil {
			out = map[string]string{}
		}
		out[k] = v
	}
	return out
}

// validate returns all errors, also for parameters that were not read.
func (p *parameters) validate() error {
	for _, name := range slices.Sorted(maps.Keys(p.values)) {
		p.addError("there is no parameter %q", name)
	}
	return errors.Join(p.errs...)
}
