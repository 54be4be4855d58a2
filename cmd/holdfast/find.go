package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// localPort is the default management port.
	localPort = 9002
	// demoNodes is the maximum number of nodes of a demo. The port of node i is
	// localPort+100i.
	demoNodes = 9
	// demoToken is the file with the token of a demo, in the folder in which it was started.
	demoToken = "holdfast-data/management-token"
)

// localNode returns the management API of a node on this machine.
func localNode() (string, error) {
	for i := range demoNodes + 1 {
		addr := fmt.Sprintf("127.0.0.1:%d", localPort+100*i)
		conn, err := net.DialTimeout("tcp", addr, time.Second) //nolint:noctx // a loopback dial does not block
		if err == nil {
			_ = conn.Close() // nothing was sent
			return "http://" + addr, nil
		}
	}
	return "", fmt.Errorf("no node found on this machine: start your program with 'dev', or set a node's management address with --url or HOLDFAST_URL")
}

// localToken returns the token of a demo that was started in this folder, "" if there is none.
func localToken() string {
	data, err := os.ReadFile(filepath.FromSlash(demoToken))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
}

// notManagement returns the error for a response that did not come from a management API.
func notManagement(base string, resp *http.Response) error {
	if addr, plain := strings.CutPrefix(base, "http://"); plain && resp.StatusCode == http.StatusBadRequest {
		return fmt.Errorf("%s returned %s, as a port with TLS does: try --url https://%s", base, resp.Status, addr)
	}
	return fmt.Errorf("%s is not the management API of a node (it returned %s): management is on port 9002, in the demo on 9102, 9202 and so on", base, resp.Status)
}
