// Package legacy finishes remittances that were stored before the bank used workflows.
//
// Old stored data: that is its only purpose, and it is not an example to follow.
//
// Each remittance has two entities with the same ID. The book is durable, and records the request and its
// progress. The remitter executes the steps:
//
//	remitter ──withdraw, deposit, refund──> accounts, with a separate command ID for each step
//	    └─────record or bar──> book
//
// The remitter is a remembered entity from before the book's first event until after its last, so it restarts
// automatically on another node. A remitter that finds no work writes [Barred] before it is forgotten. The
// book then rejects delayed requests from earlier remitters, which no remitter would execute.
//
// For a new remittance, the book records only the request and the prefix of its command IDs. This keeps IDs
// unique across both implementations.
//
// The tests are in package bank, which runs the same cases against both implementations.
package legacy
