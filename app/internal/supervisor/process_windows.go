package supervisor

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

func processAttributes() *syscall.SysProcAttr { return nil }

// terminate kills the process, because Windows has no SIGTERM.
func terminate(p *os.Process) error { return p.Kill() }

// killWithParent kills a process when this process exits or calls release. Windows does so for the processes of a job
// when the last handle of the job is closed.
func killWithParent(pid int) (release func(), err error) {
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, uint32(pid))
	if err != nil {
		return nil, err
	}
	defer windows.CloseHandle(process) //nolint:errcheck // the handle is valid

	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, err
	}

	// As on other systems, the children of the process are not affected.
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	var pinner runtime.Pinner
	pinner.Pin(&limits) // its address is passed as an integer
	defer pinner.Unpin()
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE |
		windows.JOB_OBJECT_LIMIT_SILENT_BREAKAWAY_OK
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err == nil {
		err = windows.AssignProcessToJobObject(job, process)
	}
	if err != nil {
		return nil, errors.Join(err, windows.CloseHandle(job))
	}
	return func() { _ = windows.CloseHandle(job) }, nil
}
