package main

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// transactions is the bank without Holdfast. A deposit is a transaction: it changes the
// balance and adds a row to the statement. The key of that row is what makes repeats
// harmless.
type transactions struct {
	pool *pgxpool.Pool
	// put makes a deposit that has not been made. Otherwise nothing of it happens, and it
	// fails with a unique violation.
	put func(ctx context.Context, account, user, key string, amount int64) (balance int64, err error)
}

const (
	schemaSQL = `
SELECT pg_advisory_xact_lock(1); -- all processes do this at once
CREATE TABLE IF NOT EXISTS account (no text PRIMARY KEY, balance bigint NOT NULL) WITH (fillfactor = 70);
CREATE TABLE IF NOT EXISTS entry (
	account text NOT NULL, caller text NOT NULL, key text NOT NULL,
	amount bigint NOT NULL, balance bigint NOT NULL, at timestamptz NOT NULL DEFAULT now(),
	PRIMARY KEY (account, caller, key)
)`
	depositSQL = `
WITH changed AS (
	INSERT INTO account AS a (no, balance) VALUES ($1, $4)
	ON CONFLICT (no) DO UPDATE SET balance = a.balance + excluded.balance
	RETURNING balance
)
INSERT INTO entry (account, caller, key, amount, balance) SELECT $1, $2, $3, $4, balance FROM changed RETURNING balance`
	openSQL    = `INSERT INTO account (no, balance) VALUES ($1, 0) ON CONFLICT DO NOTHING`
	lockSQL    = `SELECT balance FROM account WHERE no = $1 FOR UPDATE`
	changeSQL  = `UPDATE account SET balance = $2 WHERE no = $1`
	entrySQL   = `INSERT INTO entry (account, caller, key, amount, balance) VALUES ($1, $2, $3, $4, $5)`
	repeatSQL  = `SELECT balance FROM entry WHERE account = $1 AND caller = $2 AND key = $3`
	balanceSQL = `SELECT balance FROM account WHERE no = $1`
)

// openTransactions connects. With rules a deposit is made by code that reads the account,
// decides and writes; without, it is a single statement. With pipeline that code needs fewer round trips.
func openTransactions(ctx context.Context, url string, connections int, rules, pipeline bool) (*transactions, error) {
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	cfg.MaxConns = int32(connections)
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if _, err := pool.Exec(ctx, schemaSQL); err != nil {
		pool.Close()
		return nil, err
	}

	t := &transactions{pool: pool}
	switch {
	case rules && pipeline:
		t.put = t.putInPipeline
	case rules:
		t.put = t.putByRules
	default:
		t.put = t.putAtOnce
	}
	return t, nil
}

func (t *transactions) Close() { t.pool.Close() }

func (t *transactions) Deposit(ctx context.Context, account, user, key string, amount int64) (balance int64, err error) {
	balance, err = t.put(ctx, account, user, key, amount)
	const uniqueViolation = "23505"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == uniqueViolation {
		err = t.pool.QueryRow(ctx, repeatSQL, account, user, key).Scan(&balance)
	}
	return balance, err
}

// putAtOnce takes one round trip. The rules of the bank have to fit into the statement.
func (t *transactions) putAtOnce(ctx context.Context, account, user, key string, amount int64) (balance int64, err error) {
	err = t.pool.QueryRow(ctx, depositSQL, account, user, key, amount).Scan(&balance)
	return balance, err
}

// putByRules has the account locked while Go decides, as an entity does: for four round trips,
// the last of which is the commit.
func (t *transactions) putByRules(ctx context.Context, account, user, key string, amount int64) (balance int64, err error) {
	err = pgx.BeginFunc(ctx, t.pool, func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, lockSQL, account).Scan(&balance)
		if errors.Is(err, pgx.ErrNoRows) {
			balance, err = openAccount(ctx, tx.Conn(), account)
		}
		if err != nil {
			return err
		}
		balance += amount
		return tx.SendBatch(ctx, writes(account, user, key, amount, balance)).Close()
	})
	return balance, err
}

// putInPipeline is putByRules in two round trips: BEGIN is sent with the read, and COMMIT with the writes.
func (t *transactions) putInPipeline(ctx context.Context, account, user, key string, amount int64) (balance int64, err error) {
	conn, err := t.pool.Acquire(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Release() // closes it if the transaction is still open

	read := &pgx.Batch{}
	read.Queue("BEGIN")
	read.Queue(lockSQL, account).QueryRow(func(row pgx.Row) error { return row.Scan(&balance) })
	if err = conn.SendBatch(ctx, read).Close(); errors.Is(err, pgx.ErrNoRows) {
		balance, err = openAccount(ctx, conn.Conn(), account)
	}
	if err != nil {
		return 0, err
	}

	balance += amount
	write := writes(account, user, key, amount, balance)
	write.Queue("COMMIT")
	return balance, conn.SendBatch(ctx, write).Close()
}

// openAccount creates an account unless another transaction has, and locks it.
func openAccount(ctx context.Context, conn *pgx.Conn, account string) (balance int64, err error) {
	if _, err := conn.Exec(ctx, openSQL, account); err != nil {
		return 0, err
	}
	err = conn.QueryRow(ctx, lockSQL, account).Scan(&balance)
	return balance, err
}

// writes returns the statements that store a deposit.
func writes(account, user, key string, amount, balance int64) *pgx.Batch {
	b := &pgx.Batch{}
	b.Queue(changeSQL, account, balance)
	b.Queue(entrySQL, account, user, key, amount, balance)
	return b
}

func (t *transactions) Balance(ctx context.Context, account string) (balance int64, err error) {
	err = t.pool.QueryRow(ctx, balanceSQL, account).Scan(&balance)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, nil
	}
	return balance, err
}
