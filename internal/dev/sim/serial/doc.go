// Package serial checks that a history of transactions is atomic and strictly serializable. The
// simulation and the chaos tests share it; users do not import it.
//
// Entities number their events, so the order of conflicting transactions is known. [Check] builds the
// graph of those dependencies, adds an edge from each transaction to any that started after it had
// returned, and reports a cycle. A history without a cycle is equivalent to one in which the
// transactions ran one at a time.
//
// [Bank] is the workload: transfers between multiple accounts, preconditions on other accounts, and audits.
package serial
