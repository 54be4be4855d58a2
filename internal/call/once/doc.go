// Package once ensures that the commands of a function take effect once, although the function may run again.
// It is the only implementation of that guarantee. Handlers, reminders, Steps, reactions, scheduled jobs
// and function routes differ only in the [Place], the ID and the [Store] that they pass to it.
//
// # Model
//
// All runs of a function for one cause form an invocation. A run carries its [Invocation] in its context
// and in its router, and package sharding passes each of its calls through [Invocation.Send] or
// [Invocation.Read].
//
//	Place      Invocation ID                     Journal
//	Handler    entity and command ID             the entity's stream
//	Retried    a reminder's firing, a Step's key the entity's stream, the request log
//	Job        the event or the occurrence       the request log
//	Route      key, owner and request            the request log
//
// # Rules
//
//  1. One counter derives the IDs of commands, so receivers recognize a repeated command (id.go).
//  2. An intent is stored before its command is sent, with the replies of the preceding queries. A later
//     run receives those replies, and therefore chooses the same commands (query.go).
//  3. A failure that the function has acted on is replayed, so a command and its fallback do not both take
//     effect (failure.go).
//  4. "Not run" is never reported for a command that an earlier run may have executed. The run is aborted
//     instead: it sends nothing more, and its result is discarded.
//  5. A run that omits a command of an earlier run cannot report that nothing has changed (omitted.go).
//  6. A command that has changed its receiver does not run again with another request. The receiver checks that, or
//     for a conditional ID the sender (changed.go).
//
// A failed command through a Job's router aborts the Job, which therefore never acts on that failure. The
// journal prescribes no order and holds neither requests nor the replies of commands. TestMatrix crosses
// every place with every operation and fault.
//
// # Exceptions
//
// Programs with identical calls may need opposite results, so the program states the exceptions to these rules.
// A live call bypasses the invocation (live.go), and [Invocation.Record] adds the result of any function to the
// journal (record.go). Calls that may need one of the two are reported (ambiguous.go).
//
// # Numbers
//
// Commands are numbered for each target, and transient failures do not affect the numbers:
//
//	outcome of the attempt    its number
//	reply or rejection        is used up
//	not run                   goes to the next command for the target
//	may have run              is reserved for a retry of the same request
//
// The request is not part of the ID, so the receiver reports a request that differs between two runs.
// Commands for one target are sent one at a time. Goroutines may arrive in another order in a later run,
// so a goroutine whose number belongs to another request lets the others try that number first.
//
// # Functions that wait by failing
//
// A Step or a reminder may poll with a command, or retry after a rejection. Their IDs are therefore
// conditional: they include the request, and the receiver records them only if the command changes it.
// A handler that receives such an ID derives conditional IDs too. Signals, and commands with an
// unrelated context, have conditional IDs in every place. Results of Record are kept even if the handler
// changes nothing, so a function that polls such a handler needs a live call (stalled.go).
//
// Any function may also fail until a query has another reply. Replay would then block it permanently, so
// the replay of queries ends after a few failed runs, or immediately if all conditional commands were rejected.
//
// # Concurrency
//
// An Invocation is safe for concurrent use. Intents of concurrent commands share a write.
package once
