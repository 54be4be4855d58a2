package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Wallet is the entity that replaces a row of the table wallets.
type Wallet struct {
	Imported bool
	Balance  int64
}

var (
	errNegative    = sharding.Reject("balance-negative")
	errNotImported = sharding.Reject("not-imported")
)

var (
	wallets = persistence.NewState[Wallet]("wallet")
	adopt   = persistence.Update(wallets, "adopt", Wallet.Adopt, Wallet.Total)
	deposit = persistence.Update(wallets, "deposit", Wallet.Deposit, Wallet.Total)
)

// Adopt takes over the data of a row. It has no effect the second time. A command ID would not be
// enough for that, because an import may resume after the ID has expired.
func (w Wallet) Adopt(balance int64) (Wallet, error) {
	switch {
	case w.Imported:
		return w, nil
	case balance < 0:
		return w, errNegative
	}
	return Wallet{Imported: true, Balance: balance}, nil
}

// Deposit adds to the balance.
func (w Wallet) Deposit(amount int64) (Wallet, error) {
	if !w.Imported {
		return w, errNotImported
	}
	w.Balance += amount
	return w, nil
}

// Total returns the balance.
func (w Wallet) Total() int64 { return w.Balance }

// Service is the application during the migration. The column wallets.moved selects where a wallet
// lives: 0 means in the table, 1 that the row is frozen, and 2 that the entity has its data.
type Service struct {
	DB   *sql.DB
	Node sharding.Router
}

// Deposit adds to a wallet, wherever it lives, and returns the new balance. It takes effect once
// for the command ID in ctx, even if the wallet moves between two attempts.
func (s Service) Deposit(ctx context.Context, id string, amount int64) (balance int64, err error) {
	balance, err = s.depositInTable(ctx, id, amount)
	if !errors.Is(err, sql.ErrNoRows) {
		return balance, err
	}
	if err := s.Move(ctx, id); err != nil { // completes a move that was interrupted
		return 0, err
	}
	return deposit.Ask(ctx, s.Node, id, amount)
}

// depositInTable adds to a row, and records the command ID in the same transaction. It returns
// sql.ErrNoRows if the deposit is new and the row is frozen or missing.
func (s Service) depositInTable(ctx context.Context, id string, amount int64) (balance int64, err error) {
	tx, err := s.DB.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback() //nolint:errcheck // it fails after a commit

	// The update comes first, so that a retry waits for the row lock of an attempt in progress.
	err = tx.QueryRowContext(ctx,
		`UPDATE wallets SET balance = balance + $1 WHERE id = $2 AND moved = 0 RETURNING balance`, amount, id).Scan(&balance)
	frozen := errors.Is(err, sql.ErrNoRows)
	if err != nil && !frozen {
		return 0, err
	}

	command, _ := sharding.CommandIDFrom(ctx)
	if recorded, err := findDeposit(ctx, tx, id, command, amount); frozen || !errors.Is(err, sql.ErrNoRows) {
		return recorded, err // the update is rolled back
	}

	if command != "" {
		_, err := tx.ExecContext(ctx, `INSERT INTO deposits (wallet, command, amount, balance) VALUES ($1, $2, $3, $4)`, id, command, amount, balance)
		if err != nil {
			return 0, err
		}
	}
	return balance, tx.Commit()
}

// findDeposit returns the balance after an earlier attempt of a deposit, or sql.ErrNoRows.
func findDeposit(ctx context.Context, tx *sql.Tx, id, command string, amount int64) (balance int64, err error) {
	var recorded int64
	err = tx.QueryRowContext(ctx, `SELECT amount, balance FROM deposits WHERE wallet = $1 AND command = $2`, id, command).Scan(&recorded, &balance)
	if err == nil && recorded != amount {
		return 0, sharding.Errorf(sharding.CommandReused, "nothing was deposited: the command ID belongs to another amount")
	}
	return balance, err
}

// Move moves a row into its entity. It is safe to call concurrently, and to repeat after any failure.
// It returns sql.ErrNoRows if the row does not exist.
func (s Service) Move(ctx context.Context, id string) error {
	if _, err := s.DB.ExecContext(ctx, `UPDATE wallets SET moved = 1 WHERE id = $1 AND moved = 0`, id); err != nil {
		return fmt.Errorf("freeze: %w", err)
	}
	var balance, moved int64
	if err := s.DB.QueryRowContext(ctx, `SELECT balance, moved FROM wallets WHERE id = $1`, id).Scan(&balance, &moved); err != nil {
		return fmt.Errorf("read: %w", err)
	}

	switch moved {
	case 0: // inserted after the first statement
		return s.Move(ctx, id)
	case 2:
		return nil
	}

	// This replaces the caller's command ID, which belongs to the command that follows the move. It
	// includes the data, so that a corrected row does not receive the recorded rejection.
	if _, err := adopt.Ask(sharding.CommandID(ctx, fmt.Sprint("adopt-", balance)), s.Node, id, balance); err != nil {
		return err
	}
	_, err := s.DB.ExecContext(ctx, `UPDATE wallets SET moved = 2 WHERE id = $1`, id)
	return err
}
