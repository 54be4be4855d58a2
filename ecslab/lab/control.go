//go:build linux

package lab

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

// Order is an admin operation for a running lab.
type Order struct {
	// Do is the name of the operation, such as "kill" or "scale".
	Do string `json:"do"`
	// Tasks lists task IDs, or unique prefixes of them.
	Tasks []string `json:"tasks,omitempty"`
	// Zone is the last letter of a zone's name.
	Zone string `json:"zone,omitempty"`
	// Count is the desired number of tasks for "scale".
	Count int `json:"count,omitempty"`
	// OneWay restricts a partition to the packets that leave the tasks or the zone.
	OneWay bool `json:"oneWay,omitempty"`
	// OneByOne replaces tasks one at a time.
	OneByOne bool `json:"oneByOne,omitempty"`
	// Program is the executable for the new revision's image, and Env overrides its environment.
	Program string            `json:"program,omitempty"`
	Env     map[string]string `json:"env,omitempty"`
	// For is the duration of a temporary fault.
	For time.Duration `json:"for,omitempty"`
}

// tasksFaults are what can be done to tasks by name.
func (l *Lab) tasksFaults() map[string]func(context.Context, ...string) error {
	return map[string]func(context.Context, ...string) error{
		"kill": l.Kill, "stop": l.Stop, "pause": l.Pause, "resume": l.Resume, "freeze": l.Freeze, "thaw": l.Thaw, "spot": l.Reclaim,
		"vanish": l.Vanish, "return": l.Return, "fill-task": l.FillTask,
	}
}

// labFaults are what can be done to the platform by name.
func (l *Lab) labFaults() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"throttle": l.Throttle, "unthrottle": l.Unthrottle, "hold-dns": l.HoldDNS, "silence-dns": l.SilenceDNS, "release-dns": l.ReleaseDNS,
		"fill-disk": l.FillDisk, "free-disk": l.FreeDisk, "heal": l.Heal,
	}
}

// Do performs an admin operation.
func (l *Lab) Do(ctx context.Context, o Order) error {
	tasks, err := l.resolveTasks(o.Tasks)
	if err != nil {
		return err
	}
	if do, ok := l.tasksFaults()[o.Do]; ok {
		if len(tasks) == 0 {
			return fmt.Errorf("lab: %s requires at least one task", o.Do)
		}
		return do(ctx, tasks...)
	}

	if do, ok := l.labFaults()[o.Do]; ok {
		return do(ctx)
	}
	switch o.Do {
	case "partition":
		return l.partition(ctx, o, tasks)
	case "flap":
		for _, id := range tasks {
			err = errors.Join(err, l.Flap(ctx, id, 5, cmp.Or(o.For, 100*time.Millisecond), cmp.Or(o.For, 100*time.Millisecond)))
		}
		return err
	case "scale":
		return l.Scale(ctx, o.Count)
	case "deploy":
		return l.deploy(ctx, o)
	}
	return fmt.Errorf("lab: unknown operation %q", o.Do)
}

func (l *Lab) deploy(ctx context.Context, o Order) error {
	image := ""
	if o.Program != "" {
		l.mu.Lock()
		name := fmt.Sprintf("image:%d", len(l.images)+1)
		l.mu.Unlock()
		i, err := task.FromBinary(vpc.Scratch+"/images", name, o.Program, l.cfg.Image.Command...)
		if err != nil {
			return err
		}
		l.AddImage(i)
		image = name
	}

	n, err := l.Register(image, o.Env)
	if err != nil {
		return err
	}
	how := AllAtOnce
	if o.OneByOne {
		how = OneByOne
	}
	return l.DeployRevision(ctx, n, how)
}

// partition cuts tasks, or a zone, from all others.
func (l *Lab) partition(ctx context.Context, o Order, tasks []string) error {
	var from, to []netip.Prefix
	switch z := strings.Index("abc", o.Zone) + 1; {
	case o.Zone != "" && len(o.Zone) == 1 && z > 0:
		from, to = []netip.Prefix{vpc.Zone(z).Prefix()}, l.net.Others(vpc.Zone(z))
	case o.Zone != "":
		return fmt.Errorf("lab: the zone must be a, b or c; got %q", o.Zone)
	case len(tasks) == 0:
		return errors.New("lab: partition requires tasks or a zone")
	default:
		l.mu.Lock()
		for _, t := range l.instances {
			if t.place == nil {
				continue
			}
			if slices.Contains(tasks, t.task.ID) {
				from = append(from, t.place.Prefix())
			} else {
				to = append(to, t.place.Prefix())
			}
		}
		l.mu.Unlock()
	}

	if o.OneWay {
		return l.CutPrefixes(ctx, vpc.OneWay(from, to)...)
	}
	return l.CutPrefixes(ctx, vpc.Between(from, to)...)
}

// resolveTasks finds tasks that live by the beginning of their ids.
func (l *Lab) resolveTasks(names []string) ([]string, error) {
	var ids []string
	var errs []error
	for _, name := range names {
		var found []string
		for _, t := range l.Status().Tasks {
			if strings.HasPrefix(t.ID, name) && t.Status != "STOPPED" {
				found = append(found, t.ID)
			}
		}
		if len(found) != 1 {
			errs = append(errs, fmt.Errorf("lab: %d running tasks have the prefix %q, want exactly one", len(found), name))
			continue
		}
		ids = append(ids, found[0])
	}
	return ids, errors.Join(errs...)
}

// maxOrder bounds an order in bytes.
const maxOrder = 1 << 20

// Control returns a handler for GET /status, and for POST /do with an [Order]. It does not authenticate
// clients, so serve it on a socket that only root can open.
func (l *Lab) Control() http.Handler {
	mux := http.NewServeMux()
	answer := func(w http.ResponseWriter, status int, v any) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(v) // the operator may be gone
	}
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, l.Status()) })
	mux.HandleFunc("POST /do", func(w http.ResponseWriter, r *http.Request) {
		var o Order
		raw, err := io.ReadAll(io.LimitReader(r.Body, maxOrder))
		if err == nil {
			err = json.Unmarshal(raw, &o)
		}
		if err == nil {
			err = l.Do(r.Context(), o)
		}
		if err != nil {
			answer(w, http.StatusBadRequest, map[string]string{"error": err.Error()})
			return
		}
		answer(w, http.StatusOK, map[string]string{})
	})
	return mux
}
