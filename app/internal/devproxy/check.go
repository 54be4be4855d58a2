package devproxy

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// maxReason limits how many bytes of a response are kept as the reason.
const maxReason = 256

// unhealthyAfter is the number of consecutive failed checks after which a target is unready.
const unhealthyAfter = 2

// watchTarget checks one target until ctx is done.
func (d *Door) watchTarget(ctx context.Context, t *target) {
	bad := 0
	for {
		reason := d.checkTarget(ctx, t)
		if ctx.Err() != nil {
			return
		}
		if reason == "" {
			bad = 0
		} else {
			bad++
			t.reason.Store(&reason)
		}

		ready := t.ready.Load()
		switch {
		case !ready && bad == 0:
			d.setReadiness(ctx, t, true, "")
		case ready && bad >= unhealthyAfter:
			d.setReadiness(ctx, t, false, reason)
		}

		if !wait.Sleep(ctx, d.limits.interval) {
			return
		}
	}
}

// checkTarget returns the reason why the target is not ready, or "" if it is.
func (d *Door) checkTarget(ctx context.Context, t *target) string {
	ctx, cancel := context.WithTimeout(ctx, d.limits.timeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, t.ReadyURL, nil)
	if err != nil {
		return err.Error()
	}
	resp, err := d.client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	if resp.StatusCode == http.StatusOK {
		return ""
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReason))
	if err != nil {
		return fmt.Sprintf("responded with %d, then: %v", resp.StatusCode, err)
	}
	return strings.TrimSpace(fmt.Sprintf("responded with %d: %s", resp.StatusCode, body))
}

func (d *Door) setReadiness(ctx context.Context, t *target, ready bool, reason string) {
	t.ready.Store(ready)
	d.readyMu.Lock()
	if ready {
		d.numReady++
	} else {
		d.numReady--
	}

	if d.numReady == len(d.targets) {
		select {
		case <-d.allReady:
		default:
			close(d.allReady)
		}
	}
	d.readyMu.Unlock()

	if ready {
		d.cfg.Logger.InfoContext(ctx, "target is ready", slog.String("target", t.Name))
	} else {
		d.cfg.Logger.InfoContext(ctx, "target is not ready", slog.String("target", t.Name), slog.String("reason", reason))
	}

	if d.cfg.Changed != nil {
		d.cfg.Changed(t.Target, ready, reason)
	}
}
