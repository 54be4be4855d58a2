package load

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// Follow keeps the list of endpoints that are ready until ctx ends, as a load balancer with
// short health checks does. Run does it, too.
func (l *Load) Follow(ctx context.Context) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = l.refreshEndpoints(ctx) // on failure, the previous endpoints are kept
		case <-ctx.Done():
			return
		}
	}
}

// refreshEndpoints updates the list of healthy endpoints. If no endpoint is healthy but some respond, all of them
// get requests. If none responds, the previous list is kept.
func (l *Load) refreshEndpoints(ctx context.Context) error {
	all, err := l.cfg.Endpoints(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*checkEvery)
	defer cancel()

	healthy := make([]bool, len(all))
	var answers atomic.Int64
	var wg sync.WaitGroup
	for i, e := range all {
		if e.Health == "" {
			healthy[i] = true
			answers.Add(1)
			continue
		}

		wg.Go(func() {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, e.Health, nil)
			if err != nil {
				return
			}
			resp, err := l.closing.Do(req)
			if err == nil {
				answers.Add(1)
				healthy[i] = resp.StatusCode == http.StatusOK
				_ = resp.Body.Close()
			}
		})
	}
	wg.Wait()

	var ready []chaos.Endpoint
	for i, e := range all {
		if healthy[i] {
			ready = append(ready, e)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(ready) > 0:
		l.ready = ready
	case answers.Load() > 0 || len(l.ready) == 0:
		l.ready = all
	}
	return nil
}

// pickEndpoint returns the endpoint for a turn.
func (l *Load) pickEndpoint(turn int) chaos.Endpoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ready) == 0 {
		return chaos.Endpoint{}
	}
	return l.ready[turn%len(l.ready)]
}
