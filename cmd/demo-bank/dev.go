package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/app"
)

type devFlags struct {
	Traffic bool `arg:"--traffic" help:"Move money between accounts continuously, to watch what happens when a node is killed."`
}

// customize adds the bank's hint to dev, and gives the teller's page the addresses of all nodes.
func (c *devFlags) customize(dev *app.Dev) error {
	dev.Title = "Bank"
	dev.Args = []string{"--api-peers=" + strings.Join(dev.URLs, ",")}
	dev.Hints = [][2]string{{"Deposit", fmt.Sprintf(`curl -X POST -H 'X-Tenant-Id: tenant-a' '%s/accounts/42/deposit?amount=100&transactionId=first'`, dev.URLs[0])}}
	if c.Traffic {
		dev.Ready = func(ctx context.Context) { generateTraffic(ctx, dev.URLs[0]) }
	}
	return nil
}
