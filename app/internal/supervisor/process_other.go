//go:build !unix && !windows

package supervisor

import (
	"errors"
	"os"
	"syscall"
)

func processAttributes() *syscall.SysProcAttr { return nil }

// terminate kills the process, because this platform has no signal that it could handle.
func terminate(p *os.Process) error { return p.Kill() }

func killWithParent(int) (release func(), err error) { return nil, errors.ErrUnsupported }
