package supervisor

import (
	"os"
	"syscall"
)

// processAttributes shields the nodes from Ctrl-C in the terminal, so that the supervisor can stop
// them, and kills them if this process dies.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

func terminate(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// killWithParent does nothing, because processAttributes already has that effect.
func killWithParent(int) (release func(), err error) { return func() {}, nil }
