package turns

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"testing"
)

// Client is one keep-alive connection to a bank that speaks just enough of HTTP/1.1. Its
// cost is no part of what is measured but falls on the same processors, so it is
// cheaper than net/http's. It reads every answer to its end and checks it.
type Client struct {
	addr string
	conn net.Conn
	in   *bufio.Reader
	out  []byte
	body []byte
	// Node gave the last answer, and Owner has the account that it was about, "" for Node.
	Node, Owner string
	// User is sent as a bearer token unless it is empty.
	User string
	// BalanceOnly is set if the bank responds to a deposit with only the new balance.
	BalanceOnly bool
}

// NewClient returns a client that connects with its first request: servers close
// a new connection on which none arrives.
func NewClient(tb testing.TB, addr string) *Client {
	tb.Helper()
	c := &Client{addr: addr}
	tb.Cleanup(func() {
		if c.conn != nil {
			_ = c.conn.Close()
		}
	})
	return c
}

func (c *Client) connect() error {
	if c.conn != nil {
		return nil
	}
	var d net.Dialer
	conn, err := d.DialContext(context.Background(), "tcp", c.addr)
	if err != nil {
		return err
	}
	c.conn, c.in = conn, bufio.NewReader(conn)
	return nil
}

const requestHead = " HTTP/1.1\r\nHost: bank\r\nX-Tenant-Id: tenant-a\r\n"

// start replaces out with the request line and the headers that all requests have.
func (c *Client) start(method string, path ...string) {
	c.out = append(append(c.out[:0], method...), ' ')
	for _, part := range path {
		c.out = append(c.out, part...)
	}
	c.out = append(c.out, requestHead...)
	if c.User != "" {
		c.out = append(append(append(c.out, "Authorization: Bearer "...), c.User...), "\r\n"...)
	}
}

// Deposit puts 1 into an account and waits for the response, which must identify the account and the key unless
// BalanceOnly is set.
func (c *Client) Deposit(id, key string) error {
	const body = `{"amount":1}`
	c.start("POST", "/accounts/", id, "/deposit")
	c.out = append(c.out, "Content-Type: application/json\r\nIdempotency-Key: "...)
	c.out = append(c.out, key...)
	c.out = append(c.out, "\r\nContent-Length: "...)
	c.out = strconv.AppendInt(c.out, int64(len(body)), 10)
	c.out = append(c.out, "\r\n\r\n"+body...)
	if err := c.exchange(); err != nil {
		return fmt.Errorf("deposit to %s: %w", id, err)
	}

	if c.BalanceOnly {
		if balance, err := strconv.Atoi(string(bytes.TrimSpace(c.body))); err != nil || balance < 1 {
			return fmt.Errorf("deposit to %s: got the response %s, want a balance", id, c.body)
		}
		return nil
	}

	c.out = append(append(append(c.out[:0], `{"accountNo":"`...), id...), `","balance":`...)
	about := bytes.HasPrefix(c.body, c.out)
	c.out = append(append(append(c.out[:0], `,"transactionId":"`...), key...), "\"}\n"...)
	if !about || !bytes.HasSuffix(c.body, c.out) {
		return fmt.Errorf("deposit to %s with key %s: got the answer %s", id, key, c.body)
	}
	return nil
}

// Send sends a request without a body and waits for the answer.
func (c *Client) Send(method, path string) error {
	c.start(method, path)
	c.out = append(c.out, "\r\n"...)
	if err := c.exchange(); err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

// Body returns the body of the last response.
func (c *Client) Body() string { return string(c.body) }

var errAnswer = errors.New("the answer is not what this client understands")

// exchange sends c.out, and reads the response into c.body. Any status other than 200 and 202 is an error.
func (c *Client) exchange() error {
	if err := c.connect(); err != nil {
		return err
	}
	if _, err := c.conn.Write(c.out); err != nil {
		return err
	}

	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return err
	}
	const version = "HTTP/1.1 "
	if !bytes.HasPrefix(line, []byte(version)) || len(line) < len(version)+3 {
		return fmt.Errorf("%w: %q", errAnswer, line)
	}

	status, length := string(line[len(version):len(version)+3]), -1
	elsewhere := false
	for {
		if line, err = c.in.ReadSlice('\n'); err != nil {
			return err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 {
			break
		}

		if value, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			if length, err = strconv.Atoi(string(value)); err != nil {
				return err
			}
		} else if value, ok := bytes.CutPrefix(line, []byte("X-Bank-Owner: ")); ok {
			elsewhere = true
			setIfChanged(&c.Owner, value)
		} else if value, ok := bytes.CutPrefix(line, []byte("X-Bank-Node: ")); ok {
			setIfChanged(&c.Node, value)
		}
	}
	if !elsewhere {
		c.Owner = ""
	}

	if length < 0 { // in chunks, or until the connection ends
		return fmt.Errorf("%w: status %s without a length", errAnswer, status)
	}
	if cap(c.body) < length {
		c.body = make([]byte, length)
	}
	c.body = c.body[:length]
	if _, err := io.ReadFull(c.in, c.body); err != nil {
		return err
	}
	if status != "200" && status != "202" {
		return fmt.Errorf("status %s: %s", status, c.body)
	}
	return nil
}

// setIfChanged sets *known to value. It does not allocate if they are equal.
func setIfChanged(known *string, value []byte) {
	if *known != string(value) {
		*known = string(value)
	}
}
