//go:build linux

package vpc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	tun = "/dev/net/tun"
	// firstTable is the routing table of the first line, and its packets' mark.
	firstTable = 100
	// queued is how many packets a line holds; it drops those that are too many, as a
	// router does.
	queued = 10_000
	// packetSize is more than a packet has.
	packetSize = 1 << 16
)

// MissingForDelay returns nil when this machine can make links slow, else an error
// that says what is missing.
func MissingForDelay() error {
	if _, err := os.Stat(tun); err != nil {
		return fmt.Errorf("vpc: packets are held back by way of a TUN device: %w", err)
	}
	return nil
}

// Slow makes ways slow or lossy. It replaces what was done under the same name
// before; without ways it ends that.
func (v *VPC) Slow(ctx context.Context, name string, link Link, ways ...Cut) error {
	if err := link.validate(); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()

	slow := maps.Clone(v.slow)
	delete(slow, name)
	if len(ways) > 0 {
		s := slowed{loss: link.Loss, ways: ways}
		if link.Delay > 0 {
			l, err := v.line(ctx, name)
			if err != nil {
				return err
			}
			l.link.Store(&link)
			s.mark = l.mark
		}
		slow[name] = s
	}
	return v.applyRules(ctx, v.cuts, slow)
}

// line holds packets back. The router sends those with its mark into a TUN device;
// from there they come out again when their time has come, in the order in which
// they went in.
type line struct {
	mark   int
	device *os.File
	link   atomic.Pointer[Link]
	held   chan packet
}

type packet struct {
	due  time.Time
	data []byte
}

// line returns the line of a name, which lives as long as the program. v.mu is held.
func (v *VPC) line(ctx context.Context, name string) (*line, error) {
	if l := v.lines[name]; l != nil {
		return l, nil
	}
	l := &line{mark: firstTable + len(v.lines), held: make(chan packet, queued)}
	dev := fmt.Sprintf("%s%d", slowDevice, l.mark)
	if err := inNamespace(router, func() (err error) {
		l.device, err = openTUN(dev)
		return err
	}); err != nil {
		return nil, err
	}

	if err := ip(ctx, router,
		fmt.Sprintf("link set %s up", dev),
		fmt.Sprintf("route add default dev %s table %d", dev, l.mark),
		fmt.Sprintf("rule add fwmark %d lookup %d", l.mark, l.mark),
	); err != nil {
		return nil, errors.Join(err, l.device.Close())
	}

	v.lines[name] = l
	go l.readLoop()
	go l.writeLoop()
	return l, nil
}

func openTUN(name string) (*os.File, error) {
	fd, err := unix.Open(tun, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("vpc: opening %s: %w", tun, err)
	}
	req, err := unix.NewIfreq(name)
	if err == nil {
		req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("vpc: making the device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// readLoop reads packets and queues each with its delivery time.
func (l *line) readLoop() {
	defer close(l.held)
	buf := make([]byte, packetSize)
	var last time.Time
	for {
		n, err := l.device.Read(buf)
		if err != nil {
			return
		}
		link := l.link.Load()
		due := time.Now().Add(link.Delay)
		if link.Jitter > 0 {
			due = due.Add(rand.N(2*link.Jitter) - link.Jitter)
		}
		if due.Before(last) {
			due = last
		}

		select {
		case l.held <- packet{due, append([]byte(nil), buf[:n]...)}:
			last = due
		default: // the queue is full
		}
	}
}

// writeLoop forwards each queued packet when it is due.
func (l *line) writeLoop() {
	timer := time.NewTimer(0)
	for p := range l.held {
		timer.Reset(time.Until(p.due))
		<-timer.C
		_, _ = l.device.Write(p.data) // a packet that the router does not take is lost
	}
}
