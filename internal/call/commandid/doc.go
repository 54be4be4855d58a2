// Package commandid assigns IDs to the commands that an entity's function sends while it handles a
// command with an ID. If the function runs again, for example after a crash, it sends the same IDs
// and receives the recorded replies.
//
// # IDs
//
// An ID is derived from the ID of the running command, the target (entity and method) and a
// sequence number for that target. The derivation is shared with earlier releases and must not
// change. The request is not part of the ID, so a request that differs between two runs is reported
// by the target instead of running twice.
//
// Transient failures do not affect the numbers:
//
//	outcome of the attempt    its number
//	reply or rejection        is used up
//	not run                   goes to the next command for the target
//	may have run              is reserved for a retry of the same request
//
// Commands for one target are sent one at a time. Concurrent goroutines may arrive in a different
// order when the function runs again. A goroutine whose number belongs to another request therefore
// lets the others try that number before it takes the next one.
//
// # Skipped commands
//
// A failure other than a rejection is not recorded by the target. If the function reacts to it by
// sending a different command, such as a fallback or a refund, a later run must see the same
// failure. Otherwise both commands would take effect. The failure is therefore saved in a [Store]
// before the next command is sent, and later runs receive it without sending the skipped command.
//
// Conversely, a function must not act on "not run" if an earlier run did execute the command. In
// that case, and if the Store fails, the run is aborted: it sends no more commands, and its result
// must be discarded. A command that was still running when its caller's node crashed, and that has
// not finished by the time of the next run, goes unnoticed.
package commandid
