package clock

import (
	"bytes"
	"context"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	function = "__vdso_clock_gettime"
	// room is how much of the end of the mapping is used.
	room = 128
	// jumpSize is the length of the jump that replaces the function's beginning.
	jumpSize = 5
	// stopWithin bounds the wait until all threads have stopped.
	stopWithin = 5 * time.Second
	stopPause  = time.Millisecond
)

// replacementCode returns the code that runs instead of clock_gettime(edi: clock, rsi: time);
// 16 bytes with the offset, in seconds and nanoseconds, follow it.
func replacementCode() []byte {
	return []byte{
		0xb8, 0xe4, 0x00, 0x00, 0x00, //              mov eax, 228 (clock_gettime)
		0x0f, 0x05, //                                syscall
		0x85, 0xc0, //                                test eax, eax
		0x75, 0x35, //                                jnz out
		0x85, 0xff, //                                test edi, edi (CLOCK_REALTIME)
		0x74, 0x05, //                                jz add
		0x83, 0xff, 0x05, //                          cmp edi, 5 (CLOCK_REALTIME_COARSE)
		0x75, 0x2c, //                                jne out
		0x48, 0x8b, 0x15, 0x2d, 0x00, 0x00, 0x00, //  add: mov rdx, [rip+seconds]
		0x48, 0x8b, 0x0d, 0x2e, 0x00, 0x00, 0x00, //  mov rcx, [rip+nanoseconds]
		0x48, 0x03, 0x4e, 0x08, //                    add rcx, [rsi+8]
		0x48, 0x81, 0xf9, 0x00, 0xca, 0x9a, 0x3b, //  cmp rcx, 1000000000
		0x7c, 0x0a, //                                jl store
		0x48, 0x81, 0xe9, 0x00, 0xca, 0x9a, 0x3b, //  sub rcx, 1000000000
		0x48, 0xff, 0xc2, //                          inc rdx
		0x48, 0x01, 0x16, //                          store: add [rsi], rdx
		0x48, 0x89, 0x4e, 0x08, //                    mov [rsi+8], rcx
		0xc3,                                     //  out: ret
		0x90, 0x90, 0x90, 0x90, 0x90, 0x90, 0x90, //  so that the offset is aligned
	}
}

// Missing returns nil: clocks can be set here.
func Missing() error { return nil }

// Set makes the wall clock of a process wrong by offset, or right again by 0. The
// first time it stops the process for about a millisecond; one that is stopped stays
// so. Nobody else may stop it, let it go on, or set its clock meanwhile.
func Set(ctx context.Context, pid int, offset time.Duration) error {
	if err := set(ctx, pid, offset); err != nil {
		return fmt.Errorf("clock: setting that of process %d: %w", pid, err)
	}
	return nil
}

// set writes the offset into the process's vDSO. The first call also redirects clock_gettime to replacementCode.
func set(ctx context.Context, pid int, offset time.Duration) (err error) {
	start, end, err := vdsoRange(pid)
	if err != nil {
		return err
	}
	mem, err := os.OpenFile(procPath(pid, "mem"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mem.Close()) }()

	image := make([]byte, end-start)
	if _, err := mem.ReadAt(image, start); err != nil {
		return err
	}
	code, at := replacementCode(), end-room
	if there := image[len(image)-room:]; !bytes.HasPrefix(there, code) {
		if len(bytes.Trim(there, "\x00")) > 0 {
			return errors.New("the kernel's mapping has no room at its end")
		}
		f, err := findFunction(image)
		if err != nil {
			return err
		}
		if _, err := mem.WriteAt(code, at); err != nil {
			return err
		}
		if err := redirect(ctx, pid, mem, start+f, at); err != nil {
			return err
		}
	}

	seconds, nanoseconds := offset/time.Second, offset%time.Second
	if nanoseconds < 0 {
		seconds, nanoseconds = seconds-1, nanoseconds+time.Second
	}
	data := binary.LittleEndian.AppendUint64(nil, uint64(seconds))
	data = binary.LittleEndian.AppendUint64(data, uint64(nanoseconds))
	_, err = mem.WriteAt(data, at+int64(len(code)))
	return err
}

func procPath(pid int, name string) string {
	return filepath.Join("/proc", strconv.Itoa(pid), name)
}

// vdsoRange is where the vDSO is.
func vdsoRange(pid int) (start, end int64, err error) {
	maps, err := os.ReadFile(procPath(pid, "maps"))
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(maps)) {
		if strings.HasSuffix(strings.TrimSpace(line), "[vdso]") {
			_, err := fmt.Sscanf(line, "%x-%x", &start, &end)
			return start, end, err
		}
	}
	return 0, 0, errors.New("it has no vDSO: has it ended?")
}

// findFunction returns where the function is in the mapping.
func findFunction(image []byte) (int64, error) {
	f, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return 0, err
	}
	symbols, err := f.DynamicSymbols()
	if err != nil {
		return 0, err
	}
	for _, s := range symbols {
		if s.Name == function && s.Size >= jumpSize {
			return int64(s.Value), nil
		}
	}
	return 0, fmt.Errorf("the kernel's mapping has no %s", function)
}

// redirect makes the function jump to other code, while no thread is in the
// instructions that the jump replaces. Threads further on end the call as it was.
func redirect(ctx context.Context, pid int, mem *os.File, function, to int64) (err error) {
	if stopped, _, err := threadPositions(pid); err != nil {
		return err
	} else if !stopped {
		defer func() { err = errors.Join(err, syscall.Kill(pid, syscall.SIGCONT)) }()
	}

	ctx, cancel := context.WithTimeout(ctx, stopWithin)
	defer cancel()
	tick := time.NewTicker(stopPause)
	defer tick.Stop()
	for {
		done, err := redirectNow(pid, mem, function, to)
		if done || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("its threads have not stopped where the clock can be changed: %w", ctx.Err())
		}
	}
}

// redirectNow writes the jump when it can be written, else it lets the threads go on.
func redirectNow(pid int, mem *os.File, function, to int64) (done bool, err error) {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return false, err
	}
	stopped, at, err := threadPositions(pid)
	if err != nil || !stopped {
		return false, err
	}
	if slices.ContainsFunc(at, func(a int64) bool { return a > function && a < function+jumpSize }) {
		return false, syscall.Kill(pid, syscall.SIGCONT)
	}
	_, err = mem.WriteAt(binary.LittleEndian.AppendUint32([]byte{0xe9}, uint32(to-function-jumpSize)), function)
	return err == nil, err
}

// threadPositions reports whether all threads of a process have stopped, and where each is.
func threadPositions(pid int) (stopped bool, at []int64, err error) {
	all, err := os.ReadDir(procPath(pid, "task"))
	if err != nil {
		return false, nil, err
	}
	for _, t := range all {
		dir := filepath.Join(procPath(pid, "task"), t.Name())
		stat, err := os.ReadFile(filepath.Join(dir, "stat"))
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue // it has ended just now
		}
		if err != nil {
			return false, nil, err
		}

		// The state follows the name, which is in parentheses and may have some.
		_, state, _ := strings.Cut(string(stat[max(0, bytes.LastIndexByte(stat, ')')):]), " ")
		if !strings.HasPrefix(state, "T") {
			return false, nil, nil
		}

		where, err := os.ReadFile(filepath.Join(dir, "syscall"))
		if err != nil {
			return false, nil, err
		}
		fields := strings.Fields(string(where)) // the last one is the program counter
		if len(fields) < 3 {
			return false, nil, nil
		}

		a, err := strconv.ParseUint(fields[len(fields)-1], 0, 64)
		if err != nil {
			return false, nil, err
		}
		at = append(at, int64(a))
	}
	return true, at, nil
}
