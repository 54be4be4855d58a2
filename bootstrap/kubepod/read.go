package kubepod

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
	"github.com/holdfast-go/holdfast/internal/platform/kubeapi"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// ErrNotKubernetes means that the process does not run in a pod.
var ErrNotKubernetes = kubeapi.ErrNotKubernetes

var errNoPod = errors.New("there is no pod")

// Pod is the Kubernetes pod that the program runs in.
type Pod = platform.Pod

const (
	// defaultGrace is Kubernetes' default of terminationGracePeriodSeconds.
	defaultGrace = 30 * time.Second
	// tries is the number of attempts to read the pod. The delay grows by 250 ms
	// after each one. A network policy may block a new pod for the first few
	// seconds.
	tries = 8
)

// Read returns the current pod from the API server, or ErrNotKubernetes outside
// Kubernetes. It takes the pod's name and address from the environment variables
// POD_NAME and POD_IP, which the downward API can set. They default to the
// hostname and to the address reported by the server. Read retries for a few
// seconds or until ctx is done.
func Read(ctx context.Context) (Pod, error) { return read(ctx, "") }

func read(ctx context.Context, serviceAccount string) (Pod, error) {
	client, err := kubeapi.New(serviceAccount, slog.New(slog.DiscardHandler))
	if errors.Is(err, ErrNotKubernetes) {
		return Pod{}, err
	}
	if err != nil {
		return Pod{}, fmt.Errorf("kubepod: %w", err)
	}

	for try := 1; ; try++ {
		pod, err := readOnce(ctx, client)
		if err == nil {
			pod.ServiceAccount = serviceAccount
			return pod, nil
		}
		if try == tries || kubeapi.Final(err) || errors.Is(err, errNoPod) || !wait.Sleep(ctx, time.Duration(try)*250*time.Millisecond) {
			return Pod{}, fmt.Errorf("kubepod: %w", err)
		}
	}
}

func readOnce(ctx context.Context, client *kubeapi.Client) (Pod, error) {
	name := os.Getenv("POD_NAME")
	if name == "" {
		var err error
		if name, err = os.Hostname(); err != nil {
			return Pod{}, err
		}
	}

	p, ok, err := client.Pod(ctx, name)
	if err != nil {
		return Pod{}, err
	}
	if !ok {
		return Pod{}, fmt.Errorf("%w %q in namespace %q: set POD_NAME to the field metadata.name by the downward API", errNoPod, name, client.Namespace)
	}

	revision, err := client.Revision(ctx, p)
	if err != nil {
		return Pod{}, err
	}
	pod := Pod{Name: name, Namespace: client.Namespace, Revision: revision, StopTimeout: defaultGrace}
	if grace := p.Spec.TerminationGracePeriodSeconds; grace != nil {
		pod.StopTimeout = time.Duration(*grace) * time.Second
	}

	if text := cmp.Or(os.Getenv("POD_IP"), p.Status.PodIP); text != "" {
		if pod.IP, err = netip.ParseAddr(text); err != nil {
			return Pod{}, fmt.Errorf("the address of the pod: %w", err)
		}
	}
	return pod, nil
}
