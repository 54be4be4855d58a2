//go:build linux

package kubelet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
)

const (
	serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount"
	terminationLog = "/dev/termination-log"
	// restartAfter is the pause before a container is started again, which the kubelet
	// makes longer each time.
	restartAfter = time.Second
	// buryWithin bounds the cleaning up of a pod.
	buryWithin = 30 * time.Second
)

// instance is a pod on its machine. Its goroutine has all fields; place and proc are
// guarded by the kubelet's mutex for others.
type instance struct {
	kubelet *Kubelet
	pod     *pod
	spec    container
	dir     string
	deleted chan time.Duration // with the grace period, at most once
	stop    <-chan time.Duration
	status  status

	place *vpc.Task
	proc  *task.Process
}

func newInstance(k *Kubelet, p *pod) *instance {
	deleted := make(chan time.Duration, 1)
	return &instance{
		kubelet: k, pod: p, spec: p.Spec.Containers[0], dir: filepath.Join(vpc.Scratch, "pods", p.Metadata.UID), deleted: deleted, stop: deleted,
		status: status{phase: "Pending", since: now(), state: state{"waiting": map[string]any{"reason": "ContainerCreating"}}},
	}
}

// delete has the pod end. What is ordered first holds.
func (t *instance) delete(grace time.Duration) {
	select {
	case t.deleted <- grace:
	default:
	}
}

func (t *instance) path() string {
	return "/api/v1/namespaces/" + t.pod.Metadata.Namespace + "/pods/" + t.pod.Metadata.Name
}

// reportStatus tells the API server of the pod, unless the machine is cut off.
func (t *instance) reportStatus(ctx context.Context) {
	t.kubelet.mu.Lock()
	silent := t.kubelet.silent[t.pod.Spec.NodeName]
	t.kubelet.mu.Unlock()
	if silent {
		return
	}
	if err := t.kubelet.cfg.Plane.do(ctx, http.MethodPatch, t.path()+"/status", t.status.patch(t.spec), nil); err != nil && ctx.Err() == nil {
		t.kubelet.cfg.Logger.WarnContext(ctx, "reporting a pod", slog.String("pod", t.pod.Metadata.Name), slog.Any("error", err))
	}
}

// runLifecycle is the life of a pod.
func (t *instance) runLifecycle(ctx context.Context) {
	err := t.run(ctx)
	if err != nil && ctx.Err() == nil {
		t.kubelet.cfg.Logger.ErrorContext(ctx, "pod does not run", slog.String("pod", t.pod.Metadata.Name), slog.Any("error", err))
		return // as one whose container cannot be made
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), buryWithin)
	defer cancel()
	if t.place != nil {
		if err := t.kubelet.cfg.VPC.RemoveTask(ctx, t.place); err != nil {
			t.kubelet.cfg.Logger.WarnContext(ctx, "removing a pod", slog.Any("error", err))
		}
	}

	t.kubelet.mu.Lock()
	delete(t.kubelet.running, t.pod.Metadata.UID)
	t.kubelet.mu.Unlock()
	_ = t.kubelet.cfg.Plane.do(ctx, http.MethodDelete, t.path(), map[string]any{"gracePeriodSeconds": 0, "preconditions": map[string]string{"uid": t.pod.Metadata.UID}}, nil) // it may be gone
}

// run runs the container until the pod is deleted.
func (t *instance) run(ctx context.Context) error {
	if strings.HasPrefix(t.spec.Image, "postgres:") {
		return t.runDatabase(ctx)
	}
	if err := t.setUp(ctx); err != nil {
		return err
	}

	for {
		if deleted, err := t.runProcess(ctx); err != nil || deleted || ctx.Err() != nil {
			return err
		}
		select {
		case <-t.stop:
			return nil
		case <-time.After(restartAfter):
		case <-ctx.Done():
			return nil
		}
		t.status.restarts++
	}
}

// setUp creates the pod's address, its route to the API server, its token and its secrets.
func (t *instance) setUp(ctx context.Context) error {
	var zone vpc.Zone
	for z := vpc.Zone(1); z <= vpc.Zones; z++ {
		if machineName(z) == t.pod.Spec.NodeName {
			zone = z
		}
	}

	place, err := t.kubelet.cfg.VPC.AddTask(ctx, zone)
	if err != nil {
		return err
	}
	t.kubelet.mu.Lock()
	t.place = place
	t.kubelet.mu.Unlock()

	t.status.ip = place.Addr.String()
	l, err := place.Listen(ctx, "tcp", "127.0.0.1:443")
	if err != nil {
		return err
	}

	context.AfterFunc(ctx, func() { _ = l.Close() })
	go forward(l)
	if err := t.writeToken(ctx); err != nil {
		return err
	}
	return errors.Join(t.createEmptyDirs(), t.writeSecrets(ctx))
}

// createEmptyDirs creates the pod's emptyDir volumes. As in Kubernetes, every user can write to them, and
// they survive a restart of the container. Their size limits are not enforced.
func (t *instance) createEmptyDirs() error {
	var err error
	for _, v := range t.pod.Spec.Volumes {
		if v.EmptyDir != nil {
			dir := filepath.Join(t.dir, "volume-"+v.Name)
			err = errors.Join(err, os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o777))
		}
	}
	return err
}

// forward leads connections to the API server.
func forward(l net.Listener) {
	for {
		from, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer from.Close()                 //nolint:errcheck // it is over
			to, err := net.Dial("tcp", server) //nolint:noctx // on loopback
			if err != nil {
				return
			}
			defer to.Close() //nolint:errcheck // it is over
			go func() {
				_, _ = io.Copy(to, from)
				_ = to.Close()
			}()
			_, _ = io.Copy(from, to)
		}()
	}
}

// writeFiles puts files into a directory of the pod.
func (t *instance) writeFiles(name string, files map[string][]byte) error {
	dir := filepath.Join(t.dir, name)
	err := os.MkdirAll(dir, 0o755)
	for file, text := range files {
		tmp := filepath.Join(t.dir, "."+file)
		err = errors.Join(err, os.WriteFile(tmp, text, 0o640), os.Chown(tmp, 0, t.pod.Spec.SecurityContext.RunAsGroup), os.Rename(tmp, filepath.Join(dir, file)))
	}
	return err
}

// writeToken asks for a token of the pod's service account.
func (t *instance) writeToken(ctx context.Context) error {
	var token struct {
		Status struct {
			Token string `json:"token"`
		} `json:"status"`
	}
	path := "/api/v1/namespaces/" + t.pod.Metadata.Namespace + "/serviceaccounts/" + t.pod.Spec.ServiceAccountName + "/token"
	if err := t.kubelet.cfg.Plane.do(ctx, http.MethodPost, path, map[string]any{"spec": map[string]any{"expirationSeconds": 3600}}, &token); err != nil {
		return err
	}
	authority, err := os.ReadFile(filepath.Join(t.kubelet.cfg.Plane.dir, "certs", "apiserver.crt"))
	if err != nil {
		return err
	}
	return t.writeFiles("token", map[string][]byte{"token": []byte(token.Status.Token), "ca.crt": authority, "namespace": []byte(t.pod.Metadata.Namespace)})
}

// writeSecrets writes the secrets that are mounted, as they are now.
func (t *instance) writeSecrets(ctx context.Context) error {
	for _, v := range t.pod.Spec.Volumes {
		if v.Secret == nil {
			continue
		}
		var secret struct {
			Data map[string][]byte `json:"data"`
		}
		if err := t.kubelet.cfg.Plane.do(ctx, http.MethodGet, "/api/v1/namespaces/"+t.pod.Metadata.Namespace+"/secrets/"+v.Secret.SecretName, nil, &secret); err != nil {
			return err
		}
		if err := t.writeFiles("volume-"+v.Name, secret.Data); err != nil {
			return err
		}
	}
	return nil
}

// config of the container's process.
func (t *instance) config() (task.Config, error) {
	name, _, _ := strings.Cut(t.spec.Image, ":")
	image, ok := t.kubelet.cfg.Images[name]
	if !ok {
		return task.Config{}, fmt.Errorf("kubelet: there is no image %s", t.spec.Image)
	}

	log := filepath.Join(t.dir, fmt.Sprintf("termination-log-%d", t.status.restarts))
	if err := errors.Join(os.WriteFile(log, nil, 0o600), os.Chmod(log, 0o666)); err != nil {
		return task.Config{}, err
	}
	binds := map[string]string{terminationLog: log, serviceAccount: filepath.Join(t.dir, "token")}
	for _, m := range t.spec.VolumeMounts {
		if dir := filepath.Join(t.dir, "volume-"+m.Name); m.MountPath != serviceAccount {
			binds[m.MountPath] = dir
		}
	}

	env := maps.Clone(t.pod.environment(t.spec, t.status.ip))
	user := t.pod.Spec.SecurityContext
	return task.Config{
		Name: t.pod.Metadata.Name, Log: filepath.Join(t.kubelet.cfg.Logs, t.pod.Metadata.Name+".log"), Faults: t.kubelet.Faults, Image: image, Command: t.spec.Args, User: fmt.Sprintf("%d:%d", user.RunAsUser, user.RunAsGroup),
		Env: env, ReadOnly: t.spec.SecurityContext.ReadOnlyRootFilesystem, Binds: binds,
	}, nil
}

// runProcess runs the container's process until it ends. deleted: the pod is to end with it.
func (t *instance) runProcess(ctx context.Context) (deleted bool, err error) {
	cfg, err := t.config()
	if err != nil {
		return false, err
	}
	proc, err := task.Launch(cfg, t.place)
	if err != nil {
		return false, err
	}

	t.kubelet.mu.Lock()
	t.proc = proc
	t.kubelet.mu.Unlock()
	t.status.phase, t.status.state, t.status.started = "Running", runningState(), t.spec.StartupProbe == nil
	t.reportStatus(ctx)
	deleted, grace := t.runProbes(ctx, proc)
	if err := proc.Stop(ctx, grace); err != nil && ctx.Err() == nil {
		t.kubelet.cfg.Logger.WarnContext(ctx, "not stopped in time", slog.Any("error", err))
	}

	message, err := os.ReadFile(cfg.Binds[terminationLog])
	if err != nil {
		return deleted, err
	}
	t.status.state = terminatedState(proc.ExitCode(), string(message))
	t.status.last = t.status.state
	t.setReady(false)
	t.status.started = false
	if deleted {
		t.status.phase = "Succeeded"
		if proc.ExitCode() != 0 {
			t.status.phase = "Failed"
		}
	}
	t.reportStatus(ctx)
	return deleted, nil
}

// setReady notes whether the pod is ready, and reports whether that is news.
func (t *instance) setReady(ready bool) bool {
	if t.status.ready == ready {
		return false
	}
	t.status.ready, t.status.since = ready, now()
	return true
}

// notAliveGrace is how long a container may take to stop whose liveness probe fails.
const notAliveGrace = 30 * time.Second

// runProbes runs the probes until the process exits, or must be stopped because the pod was deleted or is not alive. It
// returns the grace period.
func (t *instance) runProbes(ctx context.Context, proc *task.Process) (deleted bool, grace time.Duration) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var startup, alive, ready counter
	for second := 0; ; second++ {
		select {
		case <-proc.Done():
			return false, 0
		case grace := <-t.stop:
			return true, grace
		case <-ctx.Done():
			return false, 0
		case <-tick.C:
		}

		switch {
		case !t.status.started:
			if failed, _ := startup.probeIfDue(ctx, t, t.spec.StartupProbe, second); failed {
				return false, 0
			}
			if startup.passed {
				t.status.started = true
				t.reportStatus(ctx)
			}
		default:
			if failed, _ := alive.probeIfDue(ctx, t, t.spec.LivenessProbe, second); failed {
				t.kubelet.cfg.Logger.WarnContext(ctx, "not alive", slog.String("pod", t.pod.Metadata.Name))
				return false, notAliveGrace
			}
			failed, asked := ready.probeIfDue(ctx, t, t.spec.ReadinessProbe, second)
			if asked && (ready.passed || failed) && t.setReady(ready.passed) {
				t.reportStatus(ctx)
			}
		}
	}
}

// counter of a probe's results.
type counter struct {
	passed bool
	bad    int // in a row
}

// probeIfDue asks a probe if it is its turn. failed: it has failed as often as it may.
func (c *counter) probeIfDue(ctx context.Context, t *instance, p *probe, second int) (failed, asked bool) {
	if p == nil || second%max(1, p.PeriodSeconds) != 0 {
		c.passed = c.passed || p == nil
		return false, p == nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(max(1, p.TimeoutSeconds))*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(t.status.ip, t.spec.port(p.HTTPGet.Port))+p.HTTPGet.Path, nil)
	if err != nil {
		return true, true
	}
	res, err := newProber().Do(req)
	c.passed = err == nil && res.StatusCode < http.StatusBadRequest
	if c.passed {
		c.bad = 0
	} else {
		c.bad++
	}

	if err == nil {
		_ = res.Body.Close()
	}
	return c.bad >= max(1, p.FailureThreshold), true
}

// newProber asks without a proxy, and keeps no connection.
func newProber() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
}

// runDatabase plays a pod of PostgreSQL.
func (t *instance) runDatabase(ctx context.Context) error {
	db, err := database.Start(ctx, t.kubelet.cfg.VPC, t.kubelet.cfg.Logs)
	if err != nil {
		return err
	}
	if err := t.writeSecrets(ctx); err != nil {
		return err
	}

	env := t.pod.environment(t.spec, "")
	password, err := os.ReadFile(filepath.Join(t.dir, "volume-secrets", filepath.Base(env["POSTGRES_PASSWORD_FILE"])))
	if err != nil {
		return err
	}
	if err := db.AddUser(ctx, env["POSTGRES_USER"], strings.TrimSpace(string(password))); err != nil {
		return err
	}

	t.status.ip, t.status.phase, t.status.state, t.status.started = db.Addr().String(), "Running", runningState(), true
	t.setReady(true)
	t.reportStatus(ctx)
	select {
	case <-t.stop:
	case <-ctx.Done():
	}
	return db.Stop()
}
