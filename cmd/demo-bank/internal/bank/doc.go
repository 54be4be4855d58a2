// Package bank implements the demo's accounts, statements and remittances.
//
// [Account] contains the business rules, and is independent of storage, nodes and HTTP. [Accounts] declares
// it as an entity type, [Ledger] reads statements, and [Remittances] moves money with a workflow.
//
// Every account exists implicitly, with a balance of 0. A balance stays within 0..MaxBalance, except that a
// refund may exceed the maximum. An amount is an integer in 1..MaxAmount. A rejected command changes nothing,
// and a withdrawal can be refunded once.
//
// A remittance has these guarantees:
//
//  1. The money moves once or not at all, even across an update or a rollback.
//  2. It continues without a caller, even after an outage of the whole cluster.
//  3. If it cannot make progress, it is reported. After a limited number of attempts, it waits for an operator.
//  4. Canceling refunds the money only if the deposit has not run and never will.
//
// Package legacy finishes remittances that were stored before the bank used workflows; see [Register].
package bank
