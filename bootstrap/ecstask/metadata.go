package ecstask

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// ErrNotECS means that the process is not running in an ECS task with version 4 of
// the metadata endpoint, which requires Fargate platform 1.4 or ECS agent 1.39.
var ErrNotECS = errors.New("ecstask: ECS_CONTAINER_METADATA_URI_V4 is not set: this is not an ECS task")

// Task is the ECS task that the program runs in.
type Task = platform.Task

// Limits of Read.
const (
	maxMetadata     = 1 << 20
	metadataTimeout = 1 * time.Second
	metadataTries   = 5
)

// Read returns the current task from the ECS metadata endpoint, or ErrNotECS
// outside ECS. It retries a few times, because the endpoint may start slightly
// after the container.
func Read(ctx context.Context) (Task, error) {
	base := os.Getenv("ECS_CONTAINER_METADATA_URI_V4")
	if base == "" {
		return Task{}, ErrNotECS
	}
	if u, err := url.Parse(base); err != nil || u.Host == "" {
		return Task{}, fmt.Errorf("ecstask: ECS_CONTAINER_METADATA_URI_V4 is %.200q, which is not a URL", base)
	}

	var t Task
	var err error
	for try := range metadataTries {
		if try > 0 && !wait.Sleep(ctx, time.Duration(try)*200*time.Millisecond) {
			break
		}
		if t, err = read(ctx, strings.TrimSuffix(base, "/")); err == nil {
			return t, nil
		}
	}
	return Task{}, fmt.Errorf("ecstask: task metadata at %s: %w", base, err)
}

// container is the part of a container's metadata that is used.
type container struct {
	DockerID string `json:"DockerId"`
	Name     string
	Limits   limits
	Networks []struct {
		NetworkMode   string
		IPv4Addresses []string
		IPv6Addresses []string
	}
}

// limits are the resources that a task or a container may use.
type limits struct {
	Memory float64 // MiB, 0 for none
}

type task struct {
	Limits           limits
	Cluster          string
	ServiceName      string
	TaskARN          string
	Family, Revision string
	AvailabilityZone string
	Containers       []container
}

func read(ctx context.Context, base string) (Task, error) {
	var own container
	if err := getJSON(ctx, base, &own); err != nil {
		return Task{}, err
	}
	var all task
	if err := getJSON(ctx, base+"/task", &all); err != nil {
		return Task{}, err
	}
	return buildTask(own, all)
}

// getJSON reads a JSON document of the endpoint.
func getJSON(ctx context.Context, at string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return err
	}

	res, err := newClient().Do(req)
	if err != nil {
		return err
	}
	raw, err := io.ReadAll(io.LimitReader(res.Body, maxMetadata+1))
	if err = errors.Join(err, res.Body.Close()); err != nil {
		return err
	}
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s: %.200s", at, res.Status, raw)
	}
	if len(raw) > maxMetadata {
		return fmt.Errorf("GET %s: more than %d bytes", at, maxMetadata)
	}
	if err := decode(raw, into); err != nil {
		return fmt.Errorf("GET %s: %w", at, err)
	}
	return nil
}

func decode(raw []byte, into any) error { return json.Unmarshal(raw, into) }

// newClient returns a client for endpoints on this machine. It uses no proxy, and keeps no
// connection open.
func newClient() *http.Client {
	return &http.Client{Transport: &http.Transport{Proxy: nil, DisableKeepAlives: true}}
}

// buildTask builds a Task from the container's and the task's metadata. It prefers
// the address in the container's document.
func buildTask(own container, all task) (Task, error) {
	t := Task{
		ARN: all.TaskARN, Cluster: all.Cluster, Service: all.ServiceName, Family: all.Family, Revision: all.Revision,
		Zone: all.AvailabilityZone, Container: own.Name,
	}
	for _, l := range []limits{own.Limits, all.Limits} {
		if bytes := int64(l.Memory) << 20; l.Memory > 0 && l.Memory < 1<<30 && (t.Memory == 0 || bytes < t.Memory) {
			t.Memory = bytes
		}
	}

	t.ID = t.ARN[strings.LastIndexByte(t.ARN, '/')+1:]
	if _, ok := platform.TaskID(t.NodeID("1")); !ok {
		return Task{}, fmt.Errorf("TaskARN is %.200q, whose last part is not a task id", t.ARN)
	}
	addAddresses(&t, own)
	for _, c := range all.Containers {
		if c.DockerID == own.DockerID && !t.IPv4.IsValid() && !t.IPv6.IsValid() {
			addAddresses(&t, c)
		}
	}
	return t, nil
}

// addAddresses sets the addresses of a task to the first ones of a container, unless it has some.
func addAddresses(t *Task, c container) {
	first := func(texts []string, old netip.Addr) netip.Addr {
		for _, text := range texts {
			if ip, err := netip.ParseAddr(text); err == nil && !old.IsValid() {
				return ip.Unmap()
			}
		}
		return old
	}
	for _, n := range c.Networks {
		t.NetworkMode = n.NetworkMode
		t.IPv4 = first(n.IPv4Addresses, t.IPv4)
		t.IPv6 = first(n.IPv6Addresses, t.IPv6)
	}
}
