//go:build system

package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"testing"

	"google.golang.org/grpc/metadata"

	pb "github.com/holdfast-go/holdfast/examples/wallet/internal/walletpb"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestWalletKeepsTotal(t *testing.T) {
	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{wallets}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Send(c, 20, func(ctx context.Context, id string) error {
			s := &service{node: cmp.Or(c.Node(0), c.Node(1), c.Node(2)), log: slog.New(slog.DiscardHandler)}
			if s.node == nil {
				return errors.New("no node is ready")
			}
			withKey := func(key string) context.Context {
				return metadata.NewIncomingContext(ctx, metadata.Pairs("x-tenant", "acme", "idempotency-key", key+id))
			}

			if _, err := s.Deposit(withKey("deposit"), &pb.Amount{WalletId: "anna", Cents: 100}); err != nil {
				return err
			}
			_, err := s.Pay(withKey("pay"), &pb.Amount{WalletId: "anna", Cents: 7})
			return err
		})

		if got := faulttest.Must(get.Ask(c.Context(), c, "acme/anna", struct{}{})).GetCents(); got != 20*93 {
			c.Errorf("got %d cents, want %d", got, 20*93)
		}
	})
}
