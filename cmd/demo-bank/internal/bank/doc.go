// Package bank is the domain of the demo: accounts that money is put into and
// taken from, statements of what happened, and remittances between accounts.
//
// An [Account] is pure: it decides what a command causes, and applies what was
// decided; it knows nothing of storage, nodes or HTTP. [Accounts] makes entities
// of them, [Ledger] reads their histories, [Remittances] moves money from one to
// another by workflows. What came before those is in legacy*.go.
//
// Rules: a balance is 0..MaxBalance, more only by a refund; an amount is a whole
// number in 1..MaxAmount; an account exists from the beginning, with balance 0. A
// refusal changes nothing. A withdrawal is refunded once
// (TestARefundMayExceedTheCapAndHappensOncePerWithdrawal).
//
// Of a remittance, with the test that proves each:
//
//  1. Its money moves once or not at all (TestARemittanceMovesMoneyOnce,
//     TestARemittanceThatIsRefusedLeavesTheMoneyWhereItWas).
//  2. It goes on without a caller, also after everything was down
//     (TestRemittancesResumeAfterFullOutage).
//  3. One that cannot go on is reported, given up after a number of attempts, and
//     can be resolved (TestOperatorResolvesBlockedRemittance).
//  4. Cancelling brings the money home only if the deposit has not run and never
//     will (TestACancelledRemittanceWhoseDepositRanHasSucceeded).
//  5. While some nodes lack the workflows, it runs without one. Remittances that those nodes
//     have started are finished, and neither an update nor a rollback moves money twice
//     (TestARemittanceMovesMoneyOnceWhicheverWayItIsCarriedOut).
package bank
