package agent

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Address of the endpoint in each task.
func Address() netip.Addr { return netip.AddrFrom4([4]byte{169, 254, 170, 2}) }

// Task is what the agent knows of its task.
type Task struct {
	Region, Account, Cluster, Service, Family string
	ID, Zone, Container, Image                string
	Revision                                  int
	Addr, Gateway, Resolver                   netip.Addr
	CPU, Memory                               string
	KnownStatus, DesiredStatus, Health        string
	Created, Started                          time.Time
	Spot                                      bool
	// FaultInjection is set if the task definition enables the fault injection endpoints.
	FaultInjection bool
}

// ARN of the task.
func (t Task) ARN() string {
	return fmt.Sprintf("arn:aws:ecs:%s:%s:task/%s/%s", t.Region, t.Account, t.Cluster, t.ID)
}

// containerID is the container's id.
func (t Task) containerID() string { return t.ID + "-0001" }

// Environment is what ECS adds to a container's environment.
func (t Task) Environment() map[string]string {
	return map[string]string{
		"ECS_CONTAINER_METADATA_URI_V4":          "http://" + Address().String() + "/v4/" + t.containerID(),
		"ECS_AGENT_URI":                          "http://" + Address().String() + "/api/" + t.containerID(),
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/credentials/" + t.ID,
		"AWS_REGION":                             t.Region,
		"AWS_DEFAULT_REGION":                     t.Region,
		"AWS_EXECUTION_ENV":                      "AWS_ECS_FARGATE",
	}
}

// Platform is what the agent asks.
type Platform interface {
	// Describe the task as it is now.
	Describe() Task
	// Usage of the task so far.
	Usage() (cpu time.Duration, memory int64)
	// Protect it until a time; the zero time ends it. Protected is until when it is.
	Protect(until time.Time) error
	Protected() time.Time
}

type object = map[string]any

// Handler serves one task.
func Handler(p Platform) http.Handler {
	a := &agent{p}
	mux := http.NewServeMux()
	base := "/v4/" + p.Describe().containerID()
	mux.HandleFunc("GET "+base, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, a.container()) })
	mux.HandleFunc("GET "+base+"/task", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, a.task()) })
	mux.HandleFunc("GET "+base+"/stats", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, a.stats()) })
	mux.HandleFunc("GET "+base+"/task/stats", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, object{p.Describe().containerID(): a.stats()})
	})
	mux.HandleFunc("GET /v2/credentials/"+p.Describe().ID, a.serveCredentials)
	protection := "/api/" + p.Describe().containerID() + "/task-protection/v1/state"
	mux.HandleFunc("GET "+protection, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, a.protection()) })
	mux.HandleFunc("PUT "+protection, a.serveProtectionUpdate)
	mux.Handle("POST /api/"+p.Describe().containerID()+"/fault/v1/network-packet-loss/{action}", &packetLoss{platform: p, accepted: map[string]time.Time{}})
	return mux
}

type agent struct{ Platform }

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the task may be gone
}

func stamp(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.UTC().Format(time.RFC3339Nano)
}

func (a *agent) container() object {
	t := a.Describe()
	return object{
		"DockerId": t.containerID(), "Name": t.Container, "DockerName": t.Container, "Image": t.Image, "ImageID": "sha256:" + t.Image,
		"Labels": map[string]string{
			"com.amazonaws.ecs.cluster": t.Cluster, "com.amazonaws.ecs.container-name": t.Container, "com.amazonaws.ecs.task-arn": t.ARN(),
			"com.amazonaws.ecs.task-definition-family": t.Family, "com.amazonaws.ecs.task-definition-version": strconv.Itoa(t.Revision),
		},
		"DesiredStatus": t.DesiredStatus, "KnownStatus": t.KnownStatus, "Limits": object{"CPU": number(t.CPU), "Memory": number(t.Memory)},
		"CreatedAt": stamp(t.Created), "StartedAt": stamp(t.Started), "Type": "NORMAL", "LogDriver": "awslogs",
		"ContainerARN": strings.Replace(t.ARN(), ":task/", ":container/", 1),
		"Health":       object{"status": t.Health},
		"Networks": []object{{
			"NetworkMode": "awsvpc", "IPv4Addresses": []string{t.Addr.String()}, "AttachmentIndex": 0,
			"IPv4SubnetCIDRBlock": netip.PrefixFrom(t.Gateway, 24).Masked().String(), "DomainNameServers": []string{t.Resolver.String()},
			"SubnetGatewayIpv4Address": t.Gateway.String() + "/24",
			"PrivateDNSName":           "ip-" + strings.ReplaceAll(t.Addr.String(), ".", "-") + ".ec2.internal",
		}},
	}
}

func number(s string) float64 {
	v, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return 0
	}
	return v
}

func (a *agent) task() object {
	t := a.Describe()
	capacity := "FARGATE"
	if t.Spot {
		capacity = "FARGATE_SPOT"
	}
	return object{
		"Cluster": fmt.Sprintf("arn:aws:ecs:%s:%s:cluster/%s", t.Region, t.Account, t.Cluster), "TaskARN": t.ARN(), "ServiceName": t.Service,
		"Family": t.Family, "Revision": strconv.Itoa(t.Revision), "DesiredStatus": t.DesiredStatus, "KnownStatus": t.KnownStatus,
		"AvailabilityZone": t.Zone, "LaunchType": "FARGATE", "CapacityProviderName": capacity, "PullStartedAt": stamp(t.Created), "PullStoppedAt": stamp(t.Created),
		"Limits": object{"CPU": number(t.CPU) / 1024, "Memory": number(t.Memory)}, "Containers": []object{a.container()},
	}
}

// stats are the part of Docker's that tells what is used.
func (a *agent) stats() object {
	cpu, memory := a.Usage()
	return object{
		"read": stamp(time.Now()), "id": a.Describe().containerID(), "cpu_stats": object{"cpu_usage": object{"total_usage": cpu.Nanoseconds()}},
		"memory_stats": object{"usage": memory},
	}
}

// serveCredentials returns arbitrary credentials, because the lab's APIs check no signature.
func (a *agent) serveCredentials(w http.ResponseWriter, _ *http.Request) {
	t := a.Describe()
	writeJSON(w, http.StatusOK, object{
		"RoleArn": fmt.Sprintf("arn:aws:iam::%s:role/%s-TaskRole", t.Account, t.Service), "AccessKeyId": "ASIALAB" + strings.ToUpper(t.ID[:9]),
		"SecretAccessKey": "lab", "Token": "lab", "Expiration": stamp(time.Now().Add(6 * time.Hour)),
	})
}

func (a *agent) protection() object {
	until := a.Protected()
	p := object{"TaskArn": a.Describe().ARN(), "ProtectionEnabled": until.After(time.Now()), "ExpirationDate": nil}
	if until.After(time.Now()) {
		p["ExpirationDate"] = stamp(until)
	}
	return object{"protection": p}
}

// Bounds of a protection in minutes.
const (
	defaultProtection = 120
	maxProtection     = 2880
)

func (a *agent) serveProtectionUpdate(w http.ResponseWriter, r *http.Request) {
	var in struct {
		ProtectionEnabled *bool
		ExpiresInMinutes  *int
	}
	raw, err := io.ReadAll(io.LimitReader(r.Body, 1<<16))
	if err == nil {
		err = json.Unmarshal(raw, &in)
	}

	invalid := func(message string) {
		writeJSON(w, http.StatusBadRequest, object{"error": object{"Arn": a.Describe().ARN(), "Code": "InvalidParameterException", "Message": message}})
	}
	minutes := defaultProtection
	if in.ExpiresInMinutes != nil {
		minutes = *in.ExpiresInMinutes
	}

	switch {
	case err != nil:
		invalid(err.Error())
		return
	case in.ProtectionEnabled == nil:
		invalid("Invalid request: does not contain 'ProtectionEnabled' field")
		return
	case minutes < 1 || minutes > maxProtection:
		invalid(fmt.Sprintf("ExpiresInMinutes must be 1 to %d", maxProtection))
		return
	}

	var until time.Time
	if *in.ProtectionEnabled {
		until = time.Now().Add(time.Duration(minutes) * time.Minute)
	}
	if err := a.Protect(until); err != nil {
		// As the real agent does: a refusal has status 200.
		writeJSON(w, http.StatusOK, object{"failure": object{"Arn": a.Describe().ARN(), "Reason": "DEPLOYMENT_BLOCKED", "Detail": err.Error()}})
		return
	}
	writeJSON(w, http.StatusOK, a.protection())
}
