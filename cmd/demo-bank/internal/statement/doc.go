// Package statement projects account events into a view, so that statements can be read without calling
// the accounts.
//
//	account ──events──> journal ──projection──> lines ──> GET /accounts/{no}/transactions
//
// The view uses the same kind of store as the journal: memory, a second SQLite file, the same PostgreSQL
// server or the same DynamoDB table. The SQL views apply each event exactly once. Lines are keyed by account
// and sequence number, so they keep the order of the history, and accounts can use the same transaction IDs.
//
// # In DynamoDB
//
// Lines are written before the projection's position. Events are delivered at least once, and duplicates
// change nothing. The view needs no additional resources or permissions. It consumes these capacity units,
// for items of up to 1 KB:
//
//	a line                                          2 writes
//	a comment                                       1 write
//	each batch of a slice                           3 writes, and 1 for each account in it
//	while nothing happens, with all 64 slices       about 55 reads a second
//
// A single deposit therefore costs 6 writes, and a deposit in a large batch slightly more than 2. The journal
// has additional costs for projections; see docs/how-to/stores.md. With tail=off, the bank has no view.
//
// The view lags events from other nodes by up to 2 s, or more under load. A partition key holds 10 GB, which
// limits an account to about 20 million lines.
package statement
