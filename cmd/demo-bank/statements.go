package main

import (
	"context"
	"strings"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/statement"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// openStatements opens the statement view in the same kind of store as the journal. It returns nil if the journal
// does not support projections (tail=off). Statements are then read from the account histories.
func openStatements(ctx context.Context, store string, accounts *bank.Accounts) (*statement.Store, error) {
	path, inFile := open.File(store)
	switch {
	case inFile:
		return statement.InFile(ctx, accounts.Type, statement.FileBeside(path))
	case store == "":
		return statement.InMemory(accounts.Type), nil
	case strings.HasPrefix(store, "postgres"):
		return statement.InPostgreSQL(ctx, accounts.Type, store)
	}
	cfg, err := dynamodb.ParseURL(store)
	if err != nil || cfg.NoTail {
		return nil, err
	}
	return statement.InDynamoDB(ctx, accounts.Type, cfg)
}
