package api

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// Switches are what is wrong with the API.
type Switches struct {
	// Throttled refuses every request as ThrottlingException.
	Throttled bool `json:"throttled,omitempty"`
	// Denied refuses these actions, as "ecs:ListTasks", as AccessDeniedException.
	Denied []string `json:"denied,omitempty"`
	// Delay of each answer.
	Delay time.Duration `json:"delay,omitempty"`
	// Stale is how old answers are at most; each caller gets a share of it.
	Stale time.Duration `json:"stale,omitempty"`
}

// Server of the APIs. Make it with [New].
type Server struct {
	backend Backend
	now     func() time.Time

	allowed func(caller netip.Addr, action string) bool

	mu       sync.Mutex
	switches Switches
	asked    map[string]int
}

// New makes a server.
func New(b Backend) *Server {
	return &Server{backend: b, now: time.Now, asked: map[string]int{}}
}

// Authorize sets what says whether the role of a caller allows an action, such as
// "ecs:ListTasks". Without it everybody may do everything. Call it before the server serves.
func (s *Server) Authorize(allowed func(caller netip.Addr, action string) bool) { s.allowed = allowed }

// isAllowed reports whether the caller of a request may do what it asks for.
func (s *Server) isAllowed(r *http.Request, action string) bool {
	if s.allowed == nil {
		return true
	}
	caller, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && s.allowed(caller.Addr().Unmap(), action)
}

// Switch changes what is wrong with the API.
func (s *Server) Switch(change func(*Switches)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.switches)
	s.switches.Denied = slices.Clone(s.switches.Denied)
}

// Asked is how often each action was asked for, refused ones included.
func (s *Server) Asked() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.asked)
}

// maxBody bounds a request.
const maxBody = 1 << 20

// failure is an error as the API tells it.
type failure struct {
	status        int
	code, message string
}

func (f *failure) Error() string { return f.code + ": " + f.message }

func newAPIError(code, format string, args ...any) error {
	return &failure{http.StatusBadRequest, code, fmt.Sprintf(format, args...)}
}

// request is one call of an action.
type request struct {
	body      []byte
	unmarshal func([]byte, any) error
	snapshot  *Snapshot
}

// decode decodes the body.
func (r *request) decode(v any) error {
	if err := r.unmarshal(r.body, v); err != nil {
		return newAPIError("SerializationException", "%v", err)
	}
	return nil
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	out, err := s.serve(r)
	status := http.StatusOK
	if err != nil {
		f, ok := errors.AsType[*failure](err)
		if !ok {
			f = &failure{http.StatusBadRequest, "InvalidParameterException", err.Error()}
		}
		w.Header().Set("X-Amzn-Errortype", f.code)
		status = f.status
		out = map[string]string{"__type": f.code, "message": f.message}
	}
	_ = respond(w, r, status, out) // the caller may be gone
}

func (s *Server) serve(r *http.Request) (any, error) {
	action, call := s.action(targetOf(r))
	s.mu.Lock()
	sw := s.switches
	if call != nil {
		s.asked[action]++
	}
	s.mu.Unlock()
	if call == nil {
		return nil, newAPIError("UnknownOperationException", "the lab does not serve %q", targetOf(r))
	}

	// Only a body that was read lets the server see that the caller is gone.
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		return nil, err
	}
	if !wait.Sleep(r.Context(), sw.Delay) {
		return nil, r.Context().Err()
	}

	switch {
	case sw.Throttled:
		return nil, newAPIError("ThrottlingException", "Rate exceeded")
	case slices.Contains(sw.Denied, action), !s.isAllowed(r, action):
		return nil, newAPIError("AccessDeniedException", "User is not authorized to perform: %s", action)
	}

	if len(body) > maxBody {
		return nil, newAPIError("SerializationException", "more than %d bytes", maxBody)
	}
	return call(&request{body: body, unmarshal: unmarshalerOf(r), snapshot: s.backend.Snapshot(callerStaleness(r, sw.Stale))})
}

// callerStaleness returns the share of the staleness that a caller gets: always the same, so that its own
// answers do not go back in time.
func callerStaleness(r *http.Request, d time.Duration) time.Duration {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(host)) // never fails
	return time.Duration(float64(d) * float64(h.Sum32()%1000) / 999)
}

// action of a target header, and what serves it.
func (s *Server) action(target string) (string, func(*request) (any, error)) {
	api, operation, _ := strings.Cut(target, ".")
	prefix := map[string]string{
		"AmazonEC2ContainerServiceV20141113": "ecs:", "Route53AutoNaming_v20170314": "servicediscovery:", "AmazonSSM": "ssm:",
	}[api]
	name := cmp.Or(prefix, api+":") + operation
	return name, map[string]func(*request) (any, error){
		"ecs:ListTasks":                      s.listTasks,
		"ecs:DescribeTasks":                  s.describeTasks,
		"ecs:StopTask":                       s.stopTask,
		"ecs:ExecuteCommand":                 s.executeCommand,
		"ecs:DescribeServices":               s.describeServices,
		"ecs:ListServices":                   s.listServices,
		"ecs:UpdateService":                  s.updateService,
		"ecs:DescribeClusters":               s.describeClusters,
		"ecs:DescribeTaskDefinition":         s.describeTaskDefinition,
		"ecs:RegisterTaskDefinition":         s.registerTaskDefinition,
		"ecs:ListTagsForResource":            s.listTags,
		"ecs:UpdateTaskProtection":           s.updateTaskProtection,
		"ecs:GetTaskProtection":              s.getTaskProtection,
		"servicediscovery:DiscoverInstances": s.discoverInstances,
		"ssm:GetParameter":                   s.getParameter,
		"ssm:GetParameters":                  s.getParameters,
	}[name]
}
