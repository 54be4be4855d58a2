package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// faultInterval is the period in which each fault injection endpoint accepts one request.
const faultInterval = 5 * time.Second

// dropper is a Platform that supports packet loss.
type dropper interface {
	// DropPackets drops a percentage of the task's packets to the given addresses or CIDR blocks, except those to the
	// exempt ones. A percentage of 0 removes the fault.
	DropPackets(ctx context.Context, percent int, to, exempt []string) error
}

// packetLoss serves the endpoints start, stop and status of the fault network-packet-loss.
type packetLoss struct {
	platform Platform

	mu       sync.Mutex
	running  bool
	accepted map[string]time.Time // by endpoint
}

// ServeHTTP implements [http.Handler].
func (p *packetLoss) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()

	action := r.PathValue("action")
	if !slices.Contains([]string{"start", "stop", "status"}, action) {
		http.NotFound(w, r)
		return
	}
	if time.Since(p.accepted[action]) < faultInterval {
		http.Error(w, "too many requests", http.StatusTooManyRequests) // the agent's limiter does not respond with JSON
		return
	}

	p.accepted[action] = time.Now()

	code, text := p.applyAction(r, action)
	if code != http.StatusOK {
		writeJSON(w, code, object{"Error": text})
		return
	}
	writeJSON(w, code, object{"Status": text})
}

// applyAction returns an HTTP status code, and either the fault's status or an error message.
func (p *packetLoss) applyAction(r *http.Request, action string) (code int, text string) {
	network, supported := p.platform.(dropper)
	switch {
	case !supported || !p.platform.Describe().FaultInjection:
		return http.StatusBadRequest, "the task definition does not set enableFaultInjection"
	case action == "status" && p.running:
		return http.StatusOK, "running"
	case action == "status":
		return http.StatusOK, "not-running"
	}

	var in lossRequest
	status := "stopped"
	if action == "start" {
		if err := in.decode(r.Body); err != nil {
			return http.StatusBadRequest, err.Error()
		}
		if p.running {
			return http.StatusConflict, "another packet loss fault is running"
		}
		status = "running"
	}

	if err := network.DropPackets(context.WithoutCancel(r.Context()), in.LossPercent, in.Sources, in.SourcesToFilter); err != nil {
		return http.StatusInternalServerError, err.Error()
	}
	p.running = action == "start"
	return http.StatusOK, status
}

type lossRequest struct {
	LossPercent              int
	Sources, SourcesToFilter []string
}

func (l *lossRequest) decode(body io.Reader) error {
	if err := json.NewDecoder(io.LimitReader(body, 1<<16)).Decode(l); err != nil {
		return err
	}
	if l.LossPercent < 1 || l.LossPercent > 100 || len(l.Sources) == 0 {
		return errors.New("the request needs Sources, and a LossPercent from 1 to 100")
	}

	for _, source := range slices.Concat(l.Sources, l.SourcesToFilter) {
		addr, err := netip.ParseAddr(source)
		if err != nil || addr.Zone() != "" {
			_, err = netip.ParsePrefix(source)
		}
		if err != nil {
			return fmt.Errorf("a source must be an IP address or a CIDR block; got %q", source)
		}
	}
	return nil
}
