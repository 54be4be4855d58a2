//go:build linux && ecslab

package spike

import (
	"bufio"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	timeout = 5 * time.Second
	// maxInFlight keeps the connections within the limit on open files. Further requests fail.
	maxInFlight = 19_000
)

// A client has a pool of connections. An http.Client would need more CPU time than the nodes have.
type client struct {
	pickAddr func() string
	inFlight atomic.Int64

	mu   sync.Mutex
	idle []net.Conn
}

type response struct {
	status         int // 0 if there was no response
	body           string
	sent, timedOut bool
}

// send makes one attempt.
func (c *client) send(request string) response {
	defer c.inFlight.Add(-1)
	if c.inFlight.Add(1) > maxInFlight {
		return response{}
	}

	deadline := time.Now().Add(timeout)
	conn, err := c.connect(deadline)
	if err != nil {
		return response{timedOut: os.IsTimeout(err)}
	}

	// If one of these calls fails, so does the read.
	_ = conn.SetDeadline(deadline)
	_, _ = io.WriteString(conn, request)
	res, err := http.ReadResponse(bufio.NewReaderSize(conn, 512), nil)
	if err != nil {
		_ = conn.Close()
		return response{sent: true, timedOut: os.IsTimeout(err)}
	}

	body, err := io.ReadAll(res.Body)
	if res.Body.Close() != nil || err != nil || res.Close {
		_ = conn.Close()
	} else {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.idle = append(c.idle, conn)
	}
	return response{status: res.StatusCode, body: string(body), sent: true}
}

// connect returns one of the most recently used connections, or a new one.
func (c *client) connect(deadline time.Time) (net.Conn, error) {
	c.mu.Lock()
	if len(c.idle) == 0 {
		c.mu.Unlock()
		return (&net.Dialer{Deadline: deadline, KeepAlive: -1}).Dial("tcp", c.pickAddr())
	}
	defer c.mu.Unlock()

	i := max(len(c.idle)-1-rand.N(32), 0)
	conn := c.idle[i]
	c.idle = slices.Delete(c.idle, i, i+1)
	return conn, nil
}

func (c *client) closeIdle() {
	for _, conn := range c.idle {
		_ = conn.Close()
	}
}
