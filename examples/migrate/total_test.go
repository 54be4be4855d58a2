//go:build system

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Each wallet receives one deposit in the table, and one after its move. The first is repeated before and after the move.
func TestMoveKeepsTotal(t *testing.T) {
	const rows = 20
	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{wallets}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		s := Service{faulttest.Must(openTable(c.Context(), filepath.Join(c.TempDir(), "legacy.db"), rows)), c}
		defer func() { _ = s.DB.Close() }()

		faulttest.Send(c, rows, func(ctx context.Context, number string) error {
			id := fmt.Sprint("w", faulttest.Must(strconv.Atoi(number))+1)
			for range 2 {
				if _, err := s.Deposit(sharding.CommandID(ctx, "early"), id, 100); err != nil {
					return err
				}
			}

			_ = s.Move(ctx, id) // Deposit completes an interrupted move
			_, err := s.Deposit(sharding.CommandID(ctx, "deposit"), id, 1000)
			return err
		})

		for i := 1; i <= rows; i++ {
			if got := faulttest.Must(wallets.Load(c.Context(), c.Journal(), fmt.Sprint("w", i))).State.Balance; got != int64(1100+i) {
				c.Errorf("w%d: got %d, want %d", i, got, 1100+i)
			}
		}
	})
}
