//go:build linux

package lab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

// maxAPIRequest limits the body of a request to the APIs.
const maxAPIRequest = 1 << 20

// account has the resources that the services of a lab share. There is a second service only in a blue/green deployment.
type account struct {
	net  *vpc.VPC
	disk *vpc.Disk // of the default store

	servicesMu sync.Mutex
	services   []*Lab
}

func (a *account) add(l *Lab) {
	a.servicesMu.Lock()
	defer a.servicesMu.Unlock()
	a.services = append(a.services, l)
}

func (a *account) all() []*Lab {
	a.servicesMu.Lock()
	defer a.servicesMu.Unlock()
	return slices.Clone(a.services)
}

// serveAPI passes a request to the service whose ECS cluster it addresses, or else to l.
func (l *Lab) serveAPI(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxAPIRequest))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))

	var request struct{ Cluster string }
	_ = json.Unmarshal(body, &request) // the API reports an invalid body
	target := l
	for _, s := range l.all() {
		if s.cfg.Stack.Cluster == path.Base(request.Cluster) {
			target = s
		}
	}
	target.api.ServeHTTP(w, r)
}

// allows reports whether a caller may perform an action on the tasks of l. Tasks have the permissions of their role, and
// other callers have all.
func (l *Lab) allows(caller netip.Addr, action string) bool {
	in := l.cfg.Stack.Input
	resource := fmt.Sprintf("arn:aws:ecs:%s:%s:task/%s/1", in.Region, in.Account, l.cfg.Stack.Cluster)
	return !slices.ContainsFunc(l.all(), func(s *Lab) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		isTask := slices.ContainsFunc(s.instances, func(t *instance) bool { return t.place != nil && t.place.Addr == caller })
		return isTask && !s.role.Allows(action, resource)
	})
}
