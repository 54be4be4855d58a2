//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"text/tabwriter"

	"golang.org/x/sys/unix"

	"github.com/holdfast-go/holdfast/ecslab/lab"
)

func (c *cli) socket() string { return filepath.Join(c.Dir, "control.sock") }

// request sends a request to the lab that runs.
func (c *cli) request(ctx context.Context, method, path string, in, out any) error {
	raw, err := json.Marshal(in)
	if err != nil {
		return err
	}
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", c.socket())
	}}}
	req, err := http.NewRequestWithContext(ctx, method, "http://lab"+path, bytes.NewReader(raw))
	if err != nil {
		return err
	}

	res, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("%w: does a lab run? start one with 'ecslab up', or name its directory with --dir", err)
	}
	defer res.Body.Close() //nolint:errcheck // it was only read

	answer, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	if res.StatusCode != http.StatusOK {
		var said struct{ Error string }
		if json.Unmarshal(answer, &said) != nil || said.Error == "" {
			said.Error = res.Status
		}
		return errors.New(said.Error)
	}

	if out == nil {
		return nil
	}
	return json.Unmarshal(answer, out)
}

func (c *cli) sendOrder(ctx context.Context, o lab.Order) error {
	return c.request(ctx, http.MethodPost, "/do", o, nil)
}

type statusCmd struct {
	JSON bool `help:"Print JSON."`
}

// Run implements the command.
func (s *statusCmd) Run(ctx context.Context, c *cli) error {
	var v lab.Status
	if err := c.request(ctx, http.MethodGet, "/status", nil, &v); err != nil {
		return err
	}
	if s.JSON {
		e := json.NewEncoder(os.Stdout)
		e.SetIndent("", "  ")
		return e.Encode(v)
	}

	fmt.Printf("service %s: %d tasks desired, revision %d %s (%s)\nload balancer %s: %v\nsettled: %s\n%s\n\n",
		v.Service, v.Desired, v.Deployment.Revision, v.Deployment.State, v.Deployment.Reason, v.Name, v.Endpoints, v.Settled, v.Waits)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TASK\tADDRESS\tZONE\tREVISION\tSTATUS\tCONTAINER\tTARGET\tFLOWS\tREASON") //nolint:errcheck // Flush tells
	for _, t := range v.Tasks {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%v\t%s\n", t.ID[:8], t.Addr, t.Zone, t.Revision, t.Status, t.Container, t.Target, t.Flows, t.Reason) //nolint:errcheck // Flush tells
	}
	return w.Flush()
}

type deployCmd struct {
	Program  string            `type:"path" help:"Program for the new image. Default: the current program."`
	Env      map[string]string `placeholder:"NAME=VALUE" help:"Complete environment of the new revision. Default: unchanged."`
	OneByOne bool              `help:"Replace one task at a time."`
}

// Run implements the command.
func (d *deployCmd) Run(ctx context.Context, c *cli) error {
	return c.sendOrder(ctx, lab.Order{Do: "deploy", Program: d.Program, Env: d.Env, OneByOne: d.OneByOne})
}

type scaleCmd struct {
	Tasks int `arg:"" help:"Number of tasks."`
}

// Run implements the command.
func (s *scaleCmd) Run(ctx context.Context, c *cli) error {
	return c.sendOrder(ctx, lab.Order{Do: "scale", Count: s.Tasks})
}

type tasksCmd struct {
	Tasks []string `arg:"" help:"Task IDs or ID prefixes."`
}

// Run implements the commands that do something to tasks: the command's name is
// the order's.
func (t *tasksCmd) Run(ctx context.Context, c *cli, name string) error {
	return c.sendOrder(ctx, lab.Order{Do: name, Tasks: t.Tasks})
}

type flapCmd struct{ tasksCmd }

// Run implements the command.
func (f *flapCmd) Run(ctx context.Context, c *cli) error {
	return c.sendOrder(ctx, lab.Order{Do: "flap", Tasks: f.Tasks})
}

type partitionCmd struct {
	Tasks  []string `arg:"" optional:"" help:"Tasks to isolate from all others."`
	Zone   string   `help:"Zone to isolate from other zones and from clients: a, b or c."`
	OneWay bool     `help:"Drop only outgoing packets."`
}

// Run implements the command.
func (p *partitionCmd) Run(ctx context.Context, c *cli) error {
	return c.sendOrder(ctx, lab.Order{Do: "partition", Tasks: p.Tasks, Zone: p.Zone, OneWay: p.OneWay})
}

type faultCmd struct {
	What string `arg:"" enum:"throttle,unthrottle,hold-dns,silence-dns,release-dns,fill-disk,free-disk" help:"${enum}"`
}

// Run implements the command.
func (f *faultCmd) Run(ctx context.Context, c *cli) error {
	return c.sendOrder(ctx, lab.Order{Do: f.What})
}

type healCmd struct{}

// Run implements the command.
func (h *healCmd) Run(ctx context.Context, c *cli) error {
	return c.sendOrder(ctx, lab.Order{Do: "heal"})
}

type execCmd struct {
	Args []string `arg:"" passthrough:"" help:"Program and its arguments, after --."`
}

// Run implements the command: in the network of the clients. It needs root.
func (e *execCmd) Run(_ context.Context, c *cli) error {
	pid, err := c.labPID()
	if err != nil {
		return err
	}
	args := e.Args
	if len(args) > 0 && args[0] == "--" {
		args = args[1:]
	}
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return fmt.Errorf("%w: install it (Debian: apt-get install util-linux)", err)
	}
	return syscall.Exec(nsenter, append([]string{"nsenter", "-t", strconv.Itoa(pid), "-n", "--"}, args...), os.Environ())
}

// labPID is the lab's process as this machine counts processes.
func (c *cli) labPID() (int, error) {
	conn, err := net.Dial("unix", c.socket()) //nolint:noctx // it is there or not
	if err != nil {
		return 0, fmt.Errorf("%w: does a lab run? start one with 'ecslab up'", err)
	}
	defer conn.Close() //nolint:errcheck // nothing was sent

	u, ok := conn.(*net.UnixConn)
	if !ok {
		return 0, fmt.Errorf("%T is not a unix connection", conn)
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return 0, err
	}

	var cred *unix.Ucred
	var bad error
	if err := raw.Control(func(fd uintptr) { cred, bad = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); err != nil {
		return 0, err
	}
	if bad != nil {
		return 0, bad
	}
	return int(cred.Pid), nil
}
