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
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// agentBackoff exceeds the 5 s in which an endpoint of the ECS agent accepts one request.
	agentBackoff = 5500 * time.Millisecond
	// agentTimeout exceeds the 5 s that the agent spends on a request at most.
	agentTimeout = 10 * time.Second
	// peerProbePort is the management port, which the templates open between tasks.
	peerProbePort = 9002
)

// packetLoss drops all packets that this task sends to its peers, using the ECS agent's fault injection endpoint.
type packetLoss struct {
	agent     string // base URL
	peers     []netip.Addr
	transport http.RoundTripper
	dial      func(ctx context.Context, network, addr string) (net.Conn, error)

	// started is set unless the agent has rejected the start. A rejection can mean that another command's fault is
	// active, which stop must leave in place.
	started bool
}

func (p *packetLoss) start(ctx context.Context) error {
	if p.agent == "" {
		return errors.New("cut requires the variable ECS_AGENT_URI, which ECS sets in its tasks")
	}

	// Despite their name, the agent matches Sources against the destinations of outgoing packets.
	body, err := json.Marshal(map[string]any{"LossPercent": 100, "Sources": p.peers})
	if err != nil {
		return err
	}

	limited, cancel := context.WithTimeout(ctx, 3*agentTimeout)
	defer cancel()
	err = wait.Until(limited, agentBackoff, func(ctx context.Context) error {
		code, err := p.callAgent(ctx, "start", body, "running")
		p.started = code/100 != 4
		if err != nil && code != http.StatusTooManyRequests {
			return wait.Final(err)
		}
		return err
	})
	if err != nil {
		return err
	}

	return errors.Join(p.probePeers(ctx), ctx.Err())
}

func (p *packetLoss) stop(ctx context.Context) error {
	if !p.started {
		return nil
	}

	return wait.Until(ctx, agentBackoff, func(ctx context.Context) error {
		_, err := p.callAgent(ctx, "stop", nil, "stopped")
		return err
	})
}

// probePeers returns an error if a peer accepts or refuses a connection, because both prove that it receives packets.
func (p *packetLoss) probePeers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()

	errs := make([]error, len(p.peers))
	var wg sync.WaitGroup
	for i, peer := range p.peers {
		wg.Go(func() {
			conn, err := p.dial(ctx, "tcp", netip.AddrPortFrom(peer, peerProbePort).String())
			if err == nil {
				_ = conn.Close() // nothing was sent
			}
			if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				errs[i] = fmt.Errorf("the partition had no effect: %s is still reachable", peer)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// callAgent sends one request, and returns an error unless the agent reports the wanted status of the fault. The
// HTTP status code is 0 if there was no response.
func (p *packetLoss) callAgent(ctx context.Context, action string, body []byte, want string) (code int, err error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.agent+"/fault/v1/network-packet-loss/"+action, bytes.NewReader(body))
	if err != nil {
		return 0, wait.Final(err)
	}

	req.Header.Set("Content-Type", "application/json")

	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		return 0, fmt.Errorf("calling the ECS agent: %w", err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	var fault struct{ Status string }
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // a truncated body is rejected below
	if resp.StatusCode != http.StatusOK || json.Unmarshal(text, &fault) != nil || fault.Status != want {
		return resp.StatusCode, fmt.Errorf("the ECS agent responded to %s with %s: %s", action, resp.Status, bytes.TrimSpace(text))
	}
	return resp.StatusCode, nil
}
