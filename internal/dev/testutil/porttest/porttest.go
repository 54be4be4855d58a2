package porttest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

const (
	loopback = "127.0.0.1"
	// guards is the first of the ports that stand for blocks, and base the first port
	// of the first block. Systems give ports from 32768 on to connections.
	guards, base = 10_000, 11_000
	blocks, size = 1_000, 20
	tries        = 200
)

// Ports returns n ports.
func Ports(tb testing.TB, n int) []int {
	tb.Helper()
	ports := make([]int, n)
	for i, first := 0, Row(tb, n); i < n; i++ {
		ports[i] = first + i
	}
	return ports
}

// Addrs returns the addresses of n ports, as host:port.
func Addrs(tb testing.TB, n int) []string {
	tb.Helper()
	addrs := make([]string, n)
	for i, port := range Ports(tb, n) {
		addrs[i] = addr(port)
	}
	return addrs
}

// Row returns the first of n ports in a row.
func Row(tb testing.TB, n int) int {
	tb.Helper()
	first, release, err := Hold(n)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(release)
	return first
}

// Hold is Row for what is not a test: the ports are given back by release.
func Hold(n int) (first int, release func(), err error) {
	count := (n + size - 1) / size
	if n < 1 || count > blocks {
		return 0, nil, fmt.Errorf("porttest: %d ports: ask for 1 to %d", n, blocks*size)
	}
	for range tries {
		block := rand.IntN(blocks - count + 1)
		first = base + size*block
		release, err = holdBlocks(block, count, first, n)
		if err == nil {
			return first, release, nil
		}
	}
	return 0, nil, fmt.Errorf("porttest: no %d free ports in a row after %d tries: %w", n, tries, err)
}

// holdBlocks listens for the blocks, and makes sure that the ports are free.
func holdBlocks(block, count, first, n int) (release func(), err error) {
	var held []net.Listener
	free := func() {
		for _, l := range held {
			_ = l.Close() // nothing was accepted
		}
	}
	defer func() {
		if err != nil {
			free()
		}
	}()

	for i := range count {
		l, err := listen(guards + block + i)
		if err != nil {
			return nil, err
		}
		held = append(held, l)
	}

	for i := range n {
		l, err := listen(first + i)
		if err = errors.Join(err, closeListener(l)); err != nil {
			return nil, err
		}
	}
	return free, nil
}

func listen(port int) (net.Listener, error) {
	return new(net.ListenConfig).Listen(context.Background(), "tcp", addr(port))
}

func closeListener(l net.Listener) error {
	if l == nil {
		return nil
	}
	return l.Close()
}

func addr(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }
