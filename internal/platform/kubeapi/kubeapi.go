package kubeapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/input/reload"
)

// ErrNotKubernetes says that this process runs in no pod.
var ErrNotKubernetes = errors.New("KUBERNETES_SERVICE_HOST is not set: this is not a pod of Kubernetes")

// ServiceAccount is where Kubernetes mounts the token of a pod.
const ServiceAccount = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	timeout = 5 * time.Second
	// maxAnswer bounds an answer in bytes. A page of pods has a tenth of it.
	maxAnswer = 32 << 20
	// maxPause bounds what a server may ask for in Retry-After.
	maxPause = time.Minute
)

// Client of the API server. Its methods may be called at the same time.
type Client struct {
	// Namespace of this pod.
	Namespace string

	base      string
	token     *reload.Files[string]
	authority *reload.Files[*x509.CertPool]
	http      *http.Client

	mu    sync.Mutex
	until time.Time // the server asked to be left alone
	busy  error
}

// New returns a client for the server that the environment names. dir has the files
// token, ca.crt and namespace; "" means [ServiceAccount].
func New(dir string, logger *slog.Logger) (*Client, error) {
	host := os.Getenv("KUBERNETES_SERVICE_HOST")
	if host == "" {
		return nil, ErrNotKubernetes
	}
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}

	dir = cmp.Or(dir, ServiceAccount)
	token, err := reload.Watch(logger, func(files [][]byte) (string, error) {
		text := string(bytes.TrimSpace(files[0]))
		if text == "" || strings.ContainsAny(text, "\r\n") {
			return "", errors.New("the token of the pod is empty or has several lines")
		}
		return text, nil
	}, filepath.Join(dir, "token"))
	if err != nil {
		return nil, fmt.Errorf("%w (the pod needs a service account and automountServiceAccountToken: true)", err)
	}

	authority, err := reload.Bundle(logger, filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	namespace, err := os.ReadFile(filepath.Join(dir, "namespace"))
	if err != nil {
		return nil, err
	}

	c := &Client{
		Namespace: strings.TrimSpace(string(namespace)), token: token, authority: authority,
		base: "https://" + net.JoinHostPort(host, cmp.Or(os.Getenv("KUBERNETES_SERVICE_PORT"), "443")),
	}
	// The authority may change, so it is looked up for each connection. A proxy is for
	// the world outside of the cluster.
	c.http = &http.Client{Timeout: timeout, Transport: &http.Transport{
		Proxy: nil, ForceAttemptHTTP2: false, MaxIdleConns: 1, IdleConnTimeout: 10 * time.Second,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			d := tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.authority.Current(ctx)}}
			return d.DialContext(ctx, network, addr)
		},
	}}
	return c, nil
}

// object names what a request is about. Without a name it is a list.
type object struct {
	group, resource, namespace, name string
}

func (o object) path() string {
	root := "/api/v1"
	if o.group != "" {
		root = "/apis/" + o.group + "/v1"
	}
	path := root + "/namespaces/" + url.PathEscape(o.namespace) + "/" + o.resource
	if o.name != "" {
		path += "/" + url.PathEscape(o.name)
	}
	return path
}

func (o object) verb() string {
	if o.name == "" {
		return "list"
	}
	return "get"
}

func (o object) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", o.verb(), o.resource, o.name)) + fmt.Sprintf(" in namespace %q", o.namespace)
}

// get reads one object, or one page of a list.
func (c *Client) get(ctx context.Context, o object, query url.Values, into any) error {
	if err := c.checkBackoff(); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+o.path()+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}

	req.Header.Set("Authorization", "Bearer "+c.token.Current(ctx))
	req.Header.Set("Accept", "application/json")
	res, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("%s: %w", o, withConnectionRemedy(err))
	}

	raw, err := io.ReadAll(io.LimitReader(res.Body, maxAnswer+1))
	if err = errors.Join(err, res.Body.Close()); err != nil {
		return fmt.Errorf("%s: %w", o, err)
	}
	if len(raw) > maxAnswer {
		return fmt.Errorf("%s: the answer has more than %d bytes", o, maxAnswer)
	}
	if res.StatusCode != http.StatusOK {
		return c.onErrorResponse(o, res, raw)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return fmt.Errorf("%s: %w", o, err)
	}
	return nil
}

// checkBackoff returns the last rejection until the backoff that the server requested has expired.
func (c *Client) checkBackoff() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.until) {
		return c.busy
	}
	return nil
}

// onErrorResponse converts a response to an error and records the backoff that the server requests.
func (c *Client) onErrorResponse(o object, res *http.Response, raw []byte) error {
	err := &StatusError{Code: res.StatusCode, what: o}
	if json.Unmarshal(raw, err) != nil || err.Message == "" {
		err.Message = fmt.Sprintf("%s: %.200s", res.Status, raw)
	}
	if seconds, bad := strconv.Atoi(res.Header.Get("Retry-After")); bad == nil && seconds > 0 {
		c.mu.Lock()
		c.until, c.busy = time.Now().Add(min(time.Duration(seconds)*time.Second, maxPause)), err
		c.mu.Unlock()
	}
	return err
}
