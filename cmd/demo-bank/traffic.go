package main

import (
	"context"
	crand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// trafficPause is the delay between transfers, and between retries.
	trafficPause = 250 * time.Millisecond
	// trafficTimeout limits the duration of one attempt.
	trafficTimeout = 15 * time.Second
	// trafficMoney is the opening balance of each account.
	trafficMoney = 10_000
)

// trafficAccounts lists the accounts to use. The teller's page shows the first one by default.
var trafficAccounts = []string{"42", "anna", "ben", "carol", "dave"} //nolint:gochecknoglobals // a constant

// generateTraffic moves money between accounts until ctx is done, to make the effect of a node failure visible.
// Retries use the same ID, so each transfer happens once.
func generateTraffic(ctx context.Context, bank string) {
	for _, account := range trafficAccounts {
		retryRequest(ctx, http.MethodPost, fmt.Sprintf("%s/accounts/%s/deposit?amount=%d&transactionId=traffic", bank, account, trafficMoney))
	}
	for ctx.Err() == nil {
		other := trafficAccounts[1+rand.IntN(len(trafficAccounts)-1)]
		from, to := trafficAccounts[0], other
		if rand.IntN(2) == 0 {
			from, to = to, from
		}
		retryRequest(ctx, http.MethodPut, fmt.Sprintf("%s/remittance/%s?sourceAccountNo=%s&destinationAccountNo=%s&amount=%d", bank, crand.Text(), from, to, 1+rand.IntN(100)))
		wait.Sleep(ctx, trafficPause)
	}
}

// retryRequest retries a request until it succeeds or is rejected.
func retryRequest(ctx context.Context, method, url string) {
	for ctx.Err() == nil {
		if status, err := sendRequest(ctx, method, url); err == nil && status != http.StatusAccepted && status != http.StatusTooManyRequests && status < http.StatusInternalServerError {
			return
		}
		wait.Sleep(ctx, trafficPause)
	}
}

func sendRequest(ctx context.Context, method, url string) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return 0, err
	}
	r.Header.Set("X-Tenant-Id", "tenant-a")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}
