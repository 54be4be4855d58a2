//go:build linux

package kubelet

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// pod has the fields of a pod that matter here.
type pod struct {
	Metadata struct {
		Name                       string            `json:"name"`
		Namespace                  string            `json:"namespace"`
		UID                        string            `json:"uid"`
		Labels                     map[string]string `json:"labels"`
		DeletionTimestamp          string            `json:"deletionTimestamp"`
		DeletionGracePeriodSeconds int               `json:"deletionGracePeriodSeconds"`
	} `json:"metadata"`
	Spec struct {
		NodeName           string      `json:"nodeName"`
		ServiceAccountName string      `json:"serviceAccountName"`
		Containers         []container `json:"containers"`
		SecurityContext    struct {
			RunAsUser, RunAsGroup int
		} `json:"securityContext"`
		Volumes []struct {
			Name   string `json:"name"`
			Secret *struct {
				SecretName string `json:"secretName"`
			} `json:"secret"`
			Projected *json.RawMessage `json:"projected"`
			EmptyDir  *struct{}        `json:"emptyDir"`
		} `json:"volumes"`
	} `json:"spec"`
}

type container struct {
	Name  string   `json:"name"`
	Image string   `json:"image"`
	Args  []string `json:"args"`
	Env   []struct {
		Name      string `json:"name"`
		Value     string `json:"value"`
		ValueFrom struct {
			FieldRef struct {
				FieldPath string `json:"fieldPath"`
			} `json:"fieldRef"`
		} `json:"valueFrom"`
	} `json:"env"`
	Ports []struct {
		Name          string `json:"name"`
		ContainerPort int    `json:"containerPort"`
	} `json:"ports"`
	SecurityContext struct {
		ReadOnlyRootFilesystem bool `json:"readOnlyRootFilesystem"`
	} `json:"securityContext"`
	VolumeMounts []struct {
		Name      string `json:"name"`
		MountPath string `json:"mountPath"`
	} `json:"volumeMounts"`
	StartupProbe   *probe `json:"startupProbe"`
	LivenessProbe  *probe `json:"livenessProbe"`
	ReadinessProbe *probe `json:"readinessProbe"`
}

// probe by HTTP. The defaults are set by the API server.
type probe struct {
	HTTPGet struct {
		Path string `json:"path"`
		Port any    `json:"port"` // a number or a name
	} `json:"httpGet"`
	PeriodSeconds    int `json:"periodSeconds"`
	TimeoutSeconds   int `json:"timeoutSeconds"`
	FailureThreshold int `json:"failureThreshold"`
}

// port of a container by its number or its name.
func (c container) port(p any) string {
	for _, have := range c.Ports {
		if have.Name == p {
			return fmt.Sprint(have.ContainerPort)
		}
	}
	return fmt.Sprint(p)
}

// environment of a container, as the downward API has it.
func (p *pod) environment(c container, ip string) map[string]string {
	env := map[string]string{"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "443"}
	for _, e := range c.Env {
		env[e.Name] = e.Value
		switch path := e.ValueFrom.FieldRef.FieldPath; {
		case path == "metadata.name":
			env[e.Name] = p.Metadata.Name
		case path == "status.podIP":
			env[e.Name] = ip
		case strings.HasPrefix(path, "metadata.labels['"):
			env[e.Name] = p.Metadata.Labels[strings.TrimSuffix(strings.TrimPrefix(path, "metadata.labels['"), "']")]
		}
	}
	return env
}

// state of a container, as the API has it.
type state map[string]any

func now() string { return time.Now().UTC().Format(time.RFC3339) }

func runningState() state { return state{"running": map[string]any{"startedAt": now()}} }

func terminatedState(code int, message string) state {
	reason := "Completed"
	if code != 0 {
		reason = "Error"
	}
	return state{"terminated": map[string]any{"exitCode": code, "reason": reason, "message": message, "finishedAt": now()}}
}

// status of a pod with one container.
type status struct {
	phase          string
	ip             string
	ready, started bool
	since          string // when ready changed
	restarts       int
	state, last    state
}

func (s status) patch(c container) map[string]any {
	truth := func(b bool) string { return strings.ToUpper(fmt.Sprint(b)[:1]) + fmt.Sprint(b)[1:] }
	var conditions []map[string]string
	for name, is := range map[string]bool{"PodScheduled": true, "Initialized": true, "ContainersReady": s.ready, "Ready": s.ready} {
		conditions = append(conditions, map[string]string{"type": name, "status": truth(is), "lastTransitionTime": s.since})
	}

	container := map[string]any{
		"name": c.Name, "image": c.Image, "imageID": c.Image, "ready": s.ready, "started": s.started, "restartCount": s.restarts, "state": s.state,
	}
	if s.last != nil {
		container["lastState"] = s.last
	}

	out := map[string]any{"phase": s.phase, "conditions": conditions, "containerStatuses": []any{container}}
	if s.ip != "" {
		out["podIP"], out["podIPs"] = s.ip, []map[string]string{{"ip": s.ip}}
	}
	return map[string]any{"status": out}
}
