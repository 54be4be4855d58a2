//go:build linux

package kubelet

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	server     = "127.0.0.1:6443"
	adminToken = "admin-token"
	// startWithin bounds the start of the control plane.
	startWithin = 5 * time.Minute
)

// Plane is the control plane of a Kubernetes cluster. Make it with [StartPlane].
type Plane struct {
	bin, dir, logs string
	client         *http.Client
}

// StartPlane starts the control plane, whose programs are in the directory bin, and returns
// when the API server is ready. The end of this program, which must have come by vpc.Enter,
// ends it.
func StartPlane(ctx context.Context, bin, logs string) (*Plane, error) {
	p := &Plane{bin: bin, dir: filepath.Join(vpc.Scratch, "plane"), logs: logs, client: &http.Client{
		Timeout:   30 * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: 16},
	}}
	if err := p.writeCredentials(); err != nil {
		return nil, err
	}

	for _, c := range [][]string{
		{
			"etcd", "--data-dir=data", "--unsafe-no-fsync", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379",
			"--listen-peer-urls=http://127.0.0.1:2380",
		},
		{
			"kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--secure-port=6443", "--cert-dir=certs", "--token-auth-file=tokens.csv",
			"--authorization-mode=RBAC", "--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=sa.key",
			"--service-account-signing-key-file=sa.key", "--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none",
			"--audit-log-path=audit.log", "--audit-policy-file=audit.json", // for Asked
			"--disable-admission-plugins=TaintNodesByCondition", // the machines are always ready
		},
		{"controllers", "kubeconfig"},
	} {
		if err := p.start(c[0], c[1:]...); err != nil {
			return nil, err
		}
		if c[0] == "kube-apiserver" {
			if err := p.awaitReady(ctx); err != nil {
				return nil, err
			}
		}
	}
	return p, nil
}

// writeCredentials writes the keys and logins.
func (p *Plane) writeCredentials() error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	kubeconfig := fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: lab, contexts: [{name: lab, context: {cluster: lab, user: admin}}],
clusters: [{name: lab, cluster: {server: "https://%s", insecure-skip-tls-verify: true}}], users: [{name: admin, user: {token: %s}}]}`, server, adminToken)
	err = errors.Join(os.MkdirAll(p.dir, 0o755), os.MkdirAll(p.logs, 0o755))
	for name, text := range map[string]string{
		"sa.key":     string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		"tokens.csv": adminToken + ",admin,1,system:masters\n",
		"kubeconfig": kubeconfig,
		"audit.json": `{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}]}`,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
	}
	return err
}

func (p *Plane) start(program string, args ...string) error {
	log, err := os.Create(filepath.Join(p.logs, program+".log"))
	if err != nil {
		return err
	}
	defer log.Close()                                           //nolint:errcheck // the program has it too
	cmd := exec.Command(filepath.Join(p.bin, program), args...) //nolint:noctx // it ends with this program
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("kubelet: %w: build the control plane with '.ci/run kubernetes'", err)
	}
	go func() { _ = cmd.Wait() }() // how it ended is in its log
	return nil
}

// awaitReady waits for the API server.
func (p *Plane) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	if err := wait.Until(ctx, 200*time.Millisecond, func(ctx context.Context) error { return p.do(ctx, http.MethodGet, "/readyz", nil, nil) }); err != nil {
		return fmt.Errorf("kubelet: the API server is not ready, see %s: %w", p.logs, err)
	}
	return nil
}

// Kubectl runs kubectl as an administrator, and returns what it says.
func (p *Plane) Kubectl(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(p.bin, "kubectl"), args...)
	cmd.Env = []string{"KUBECONFIG=" + filepath.Join(p.dir, "kubeconfig"), "HOME=" + p.dir, "PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

// Asked returns what pods with a service account, such as "bank:bank", have asked the API
// server for, as "get pods", each with the code of the last answer.
func (p *Plane) Asked(account string) (map[string]int, error) {
	raw, err := os.ReadFile(filepath.Join(p.dir, "audit.log"))
	if err != nil {
		return nil, err
	}
	asked := map[string]int{}
	for line := range bytes.Lines(raw) {
		var e struct {
			Verb           string                    `json:"verb"`
			User           struct{ Username string } `json:"user"`
			ObjectRef      struct{ Resource string } `json:"objectRef"`
			ResponseStatus struct{ Code int }        `json:"responseStatus"`
		}
		if json.Unmarshal(line, &e) == nil && e.User.Username == "system:serviceaccount:"+account { // the last line may not be whole
			asked[e.Verb+" "+e.ObjectRef.Resource] = e.ResponseStatus.Code
		}
	}
	return asked, nil
}

// do sends one request to the API server as an administrator. A body that is patched is a
// JSON merge patch.
func (p *Plane) do(ctx context.Context, method, path string, body, into any) error {
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}

	req, err := http.NewRequestWithContext(ctx, method, "https://"+server+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+adminToken)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}

	res, err := p.client.Do(req)
	if err != nil {
		return err
	}
	answer, err := io.ReadAll(res.Body)
	if err = errors.Join(err, res.Body.Close()); err != nil {
		return err
	}
	if res.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %.500s", method, path, res.Status, answer)
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(answer, into)
}
